import { expect, test } from 'vitest';
import { isFirstPull, mayGoUncounted } from '../../../src/shared/dedup/decide-units.ts';
import { testMessage } from '../../../src/testing/doubles.ts';

test.each([
  ['a first delivery by pull', true, {}, { deliverySource: 'pull' }],
  ['a message with an ordering key', true, { orderingKey: 'a' }, { deliverySource: 'pull' }],
  ['a parked message', false, {}, { deliverySource: 'stream' }],
  ['a pushed message', false, {}, { deliverySource: 'push' }],
  ['a check for a duplicate', false, {}, { deliverySource: 'pull', checkOnly: true }],
  ['a redelivered message', false, { deliveryAttempt: 2 }, { deliverySource: 'pull' }],
] as const)('%s may run in a unit: %s', (_, expected, delivery, context) => {
  expect(isFirstPull(testMessage(delivery), context)).toBe(expected);
});

test.each([
  ['a limit of five attempts', true, {}],
  ['a limit of one attempt', false, { maxAttempts: 1 }],
  ['a message that must wait', false, { execution: { phase: 'waiting' } }],
])('the first crash of %s may go uncounted: %s', (_, expected, rules) => {
  expect(mayGoUncounted({ maxAttempts: 5, ...rules } as never)).toBe(expected);
});
