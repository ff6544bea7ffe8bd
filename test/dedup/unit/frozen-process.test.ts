import { expect, test } from 'vitest';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { ack, deadLetter, type Handler, nack } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { markedGivenUp } from '../../../src/shared/dedup/retrying.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { context } from '../../support/setups/memory-dedup-workers.ts';
import { freezingClock } from '../../support/time/frozen-clock.ts';
import { gate, manualSystem } from '../../support/time/manual-system.ts';

/** Two workers that share a store. Only the first is frozen, for longer than its lease. */
function setUp() {
  const manual = manualSystem();
  const frozen = freezingClock(manual.time);
  const records = memoryRecordStore<DedupRecord>(frozen);
  const charges: string[] = [];
  const worker = (store: RecordStore<DedupRecord>, handle: Handler) =>
    createDedup({
      consumer: 'billing',
      store,
      system: { ...manual, clock: frozen },
      log: silentLog,
      options: { leaseMs: 3_000 },
    })(handle);
  const other = () =>
    worker(records, async () => void charges.push('other'))(testMessage(), context());
  return { time: manual.time, frozen, records, charges, worker, other };
}

test('a process frozen during its claim does not run a message that another has completed', async () => {
  const { frozen, records, charges, worker, other } = setUp();
  const verdicts: unknown[] = [];
  let isFirst = true;
  const freezing: RecordStore<DedupRecord> = {
    get: records.get,
    async put(...args) {
      const answer = await records.put(...args);
      if (isFirst) {
        isFirst = false;
        frozen.freeze(300_000);
        verdicts.push(await other());
      }
      return answer;
    },
  };
  verdicts.push(
    await worker(freezing, async () => void charges.push('thawed'))(testMessage(), context()),
  );
  expect([verdicts, charges]).toEqual([[ack('processed'), nack('leaseLost')], ['other']]);
});

test('a process frozen again during its lease renewal does not run the message', async () => {
  const { frozen, records, charges, worker, other } = setUp();
  let writes = 0;
  const freezing: RecordStore<DedupRecord> = {
    get: records.get,
    async put(...args) {
      const answer = await records.put(...args);
      if (++writes <= 2) frozen.freeze(3_000);
      if (writes === 2) await other();
      return answer;
    },
  };
  const verdict = await worker(freezing, async () => void charges.push('thawed'))(
    testMessage(),
    context(),
  );
  expect([verdict.kind, charges]).toEqual(['nack', ['other']]);
});

test('a handler that was frozen finds its signal aborted before it goes on', async () => {
  const { frozen, records, charges, worker, other } = setUp();
  const answer = gate();
  const thawed = worker(records, async (_, { signal }) => {
    signal.throwIfAborted();
    await answer.opened;
    signal.throwIfAborted();
    charges.push('thawed');
  })(testMessage(), context());
  await new Promise(setImmediate);
  frozen.freeze(3_000);
  expect(await other()).toEqual(ack('processed'));
  answer.open();
  expect([await thawed, charges]).toEqual([nack('failed'), ['other']]);
});

test('a frozen run that resumes after its message was dead-lettered renews its lease', async () => {
  const { frozen, records, charges, worker, other } = setUp();
  const leases: number[] = [];
  const freezing: RecordStore<DedupRecord> = {
    get: records.get,
    async put(key, record, expected, keepMs) {
      const answer = await records.put(key, record, expected, keepMs);
      if ('version' in answer && record.state === 'running' && leases.push(record.leaseMs) === 1) {
        frozen.freeze(300_000);
        const current = (await records.get(key)) ?? expect.fail();
        await records.put(key, markedGivenUp(current) ?? expect.fail(), current.version, keepMs);
      }
      if (leases.length > 5) throw new Error('the lease is renewed without a pause');
      return answer;
    },
  };
  const handle = async () => {
    expect(await other()).toMatchObject({ kind: 'nack', reason: 'inProgress' });
    charges.push('thawed');
  };
  const verdict = await worker(freezing, handle)(testMessage(), context());
  expect([leases, verdict, charges]).toEqual([[3_000, 3_000], ack('processed'), ['thawed']]);
});

test('a run with an expired lease nacks instead of dead-lettering if the store is down', async () => {
  const { time, frozen, records, charges, worker, other } = setUp();
  const down = () => Promise.reject(new ToolkitError('STORE_UNAVAILABLE', 'down'));
  const cutOff: RecordStore<DedupRecord> = {
    get: (key) => (charges.length > 0 ? down() : records.get(key)),
    put: (...args) => (charges.length > 0 ? down() : records.put(...args)),
  };
  const verdict = worker(cutOff, async () => {
    frozen.freeze(3_000);
    await other();
    return deadLetter('refused', 'the order exists already');
  })(testMessage(), context());
  await time.advance(60_000);
  expect([await verdict, charges]).toEqual([nack('leaseLost'), ['other']]);
});
