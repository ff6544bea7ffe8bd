import { expect, test } from 'vitest';
import { type Configured, consumerOf } from '../../../functions/sink-service.ts';
import { configOf } from '../../../src/runtime/config/config.ts';
import { silentLog } from '../../../src/testing/doubles.ts';

function start(variables: object, hasReconcile: boolean) {
  const required = { GOOGLE_CLOUD_PROJECT: 'p', CONSUMER: 'c', SINK: 'module:./sink.js' };
  const config = configOf('fifo', { ...required, ...variables });
  return consumerOf({ config, log: silentLog } as unknown as Configured, {
    handle: async () => {},
    reconcile: hasReconcile ? async () => 'done' : undefined,
  });
}

test.each([
  [{ DEDUP_EFFECTS: 'external', DEDUP_MODE: 'shadow' }, false, 'no effect with DEDUP_MODE=shadow'],
  [{ DEDUP_EFFECTS: 'external', DEDUP_MODE: 'off' }, false, 'no effect with DEDUP_MODE=off'],
  [{}, true, 'set DEDUP_EFFECTS=external'],
  [{ FIFO_LANE_TOPIC: 'lane' }, false, 'set FIFO_ON_POISON=divert'],
])('a function with %j (reconcile: %s) does not start', (variables, hasReconcile, text) => {
  expect(() => start(variables, hasReconcile)).toThrow(text);
});

test('a sink that exports reconcile can be tried in shadow mode', () => {
  expect(start({ DEDUP_MODE: 'shadow' }, true).lease).toMatchObject({ shadow: true });
});

test('a function with complete settings, or with none, starts', () => {
  const complete = { DEDUP_EFFECTS: 'external', FIFO_ON_POISON: 'divert', FIFO_LANE_TOPIC: 'lane' };
  expect([start(complete, true).name, start({}, false).name]).toEqual(['c', 'c']);
});
