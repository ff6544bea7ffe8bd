import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import {
  createDedup,
  createFifo,
  type DedupRecord,
  deadLetter,
  rejectedDeadLetters,
} from '../../../src/entry/index.ts';
import { createPush, envelopeOf } from '../../../src/entry/push.ts';
import {
  keptDeadLetters,
  memoryFifoStore,
  memoryRecordStore,
  silentLog,
  testContext,
  testMessage,
} from '../../../src/testing/doubles.ts';
import { failingObservers, failures } from '../../support/fakes/failing-observers.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const system = manualSystem();
const newParts = () => ({
  consumer: 'billing',
  system,
  store: memoryRecordStore<DedupRecord>(system.clock),
});

beforeEach(() => void vi.spyOn(console, 'error').mockImplementation(() => {}));
afterEach(() => void vi.restoreAllMocks());

describe.each(Object.entries(failures))('with an observer that %s', (_, fail) => {
  test('the low-level layers run a message once, and report the logger once', async () => {
    const parts = { ...newParts(), ...failingObservers(fail), deadLetters: keptDeadLetters() };
    const handler = vi.fn(async () => {});
    const fifo = createFifo({ ...parts, store: memoryFifoStore(system.clock) });
    const handle = fifo(createDedup(parts)(handler));
    for (const sequence of [1, 1, 2]) {
      const message = testMessage({ key: `k${sequence}`, stream: 's', sequence });
      expect(await handle(message, testContext())).toMatchObject({ kind: 'ack' });
    }
    expect(handler).toHaveBeenCalledTimes(2);
    expect(console.error).toHaveBeenCalledExactlyOnceWith(
      expect.stringMatching(/the logger failed.*observer is down/),
    );
  });

  test("a meter's first error is logged, and the meter is still called", async () => {
    const [warn, record] = [vi.fn(), vi.fn(fail)];
    const handle = createDedup({ ...newParts(), log: { ...silentLog, warn }, meter: { record } })(
      async () => {},
    );
    await handle(testMessage({ key: 'a' }), testContext());
    record.mockClear();
    await handle(testMessage({ key: 'b' }), testContext());
    expect(record).toHaveBeenCalled();
    expect(warn.mock.calls).toEqual([
      [{ reason: 'observer is down' }, expect.stringContaining('the meter failed')],
    ]);
  });

  test('a push acks its dead letter', async () => {
    const { log } = failingObservers(fail);
    const push = createPush({
      log,
      deadLetters: rejectedDeadLetters(log),
      handle: async () => deadLetter('refused', 'no'),
    });
    const body = Buffer.from(JSON.stringify(envelopeOf(testMessage())));
    const headers = { 'content-type': 'application/json' };
    expect(await push({ headers, body })).toMatchObject({ status: 204 });
  });
});
