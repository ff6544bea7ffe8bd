import { expect, test } from 'vitest';
import { orderingWarningOf } from '../../../src/runtime/consume/decide-ordering-keys.ts';

const keyed = { orderingKey: 'a', attributes: {} };
const inStream = (stream: string) => ({ ...keyed, attributes: { 'ptk-stream': stream } });

test("a route warns only about an ordering key that differs from its message's stream", () => {
  const route = { hasOrdering: true, ordersStreams: true };
  expect(orderingWarningOf(keyed, route)).toBeUndefined();
  expect(orderingWarningOf(inStream('a'), route)).toBeUndefined();
  expect(orderingWarningOf(inStream('b'), route)).toContain('only the order of its stream');
});
