import { expect, test, vi } from 'vitest';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { ack, deadLetter, type Handler, nack } from '../../../src/shared/core/delivery.ts';
import { hash } from '../../../src/shared/core/message.ts';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { Cursor } from '../../../src/shared/fifo/cursor.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import { memoryFifoStore, memoryRecordStore } from '../../../src/testing/memory.ts';
import { connectFifo } from '../../support/setups/connect-fifo.ts';
import {
  context,
  leaseMs,
  numbered,
  pulledContext,
} from '../../support/setups/memory-fifo-processes.ts';
import { freezingClock } from '../../support/time/frozen-clock.ts';
import { gate, manualSystem } from '../../support/time/manual-system.ts';

/** Two processes that share a store. Only the first is frozen, for longer than its lease. */
function setUp() {
  const manual = manualSystem();
  const frozen = freezingClock(manual.time);
  const records = memoryRecordStore<Cursor>(frozen);
  const effects: string[] = [];
  const deadLetters = keptDeadLetters();
  const process = (store: RecordStore<Cursor>, handle: Handler) =>
    connectFifo({
      consumer: 'c',
      store: memoryFifoStore(frozen, store),
      system: { ...manual, clock: frozen },
      log: silentLog,
      deadLetters,
      options: { leaseMs },
    })(handle)(numbered(1), context());
  const other = () => process(records, async () => void effects.push('other'));
  const keys = memoryRecordStore<DedupRecord>(frozen);
  const dedup = (store: RecordStore<DedupRecord>) =>
    createDedup({ consumer: 'c', store, system: { ...manual, clock: frozen }, log: silentLog });
  return { time: manual.time, frozen, records, effects, deadLetters, process, other, keys, dedup };
}

test('a handler of a stream that was frozen finds its signal aborted before it goes on', async () => {
  const { frozen, records, effects, process, other } = setUp();
  const answer = gate();
  const thawed = process(records, async (_, { signal }) => {
    signal.throwIfAborted();
    await answer.opened;
    signal.throwIfAborted();
    effects.push('thawed');
  });
  await new Promise(setImmediate);
  frozen.freeze(leaseMs);
  expect(await other()).toEqual(ack('processed'));
  answer.open();
  expect([(await thawed).kind, effects]).toEqual(['nack', ['other']]);
});

test('a process frozen during its claim does not run a message that another has completed', async () => {
  const { frozen, records, effects, process, other } = setUp();
  const verdicts: unknown[] = [];
  let isFirst = true;
  const freezing: RecordStore<Cursor> = {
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
  verdicts.push(await process(freezing, async () => void effects.push('thawed')));
  expect([verdicts, effects]).toEqual([[ack('processed'), nack('leaseLost')], ['other']]);
});

test('a process frozen in a handler starts no further message after a takeover', async () => {
  const manual = manualSystem();
  const clock = freezingClock(manual.time);
  const records = memoryRecordStore<Cursor>(clock);
  const store = memoryFifoStore(clock, records);
  const begun: [seq: string | undefined, isAborted: boolean][] = [];
  const options = { leaseMs, holdMs: 5_000, commitEvery: 10 };
  const fifo = connectFifo({
    consumer: 'c',
    store,
    system: { ...manual, clock },
    log: silentLog,
    deadLetters: keptDeadLetters(),
    options,
  });
  const handle = fifo(async ({ attributes }, { signal }) => {
    begun.push([attributes['ptk-seq'], signal.aborted]);
    if (attributes['ptk-seq'] !== '2') return;
    clock.freeze(leaseMs * 4);
    const current = await records.get('c~s');
    if (!current) throw new Error('there is no cursor');
    const { record, version } = current;
    await records.put(
      'c~s',
      { ...record, rev: record.rev + 5, runId: 'another process', last: 2, started: 3, by: 3 },
      version,
      'forever',
    );
    expect(signal.aborted).toBe(true);
  });
  const deliveries = [1, 2, 3].map((seq) => handle(numbered(seq), pulledContext(100)));
  await manual.time.advance(10_000);
  expect(begun).toEqual([
    ['1', false],
    ['2', false],
  ]);
  expect((await Promise.all(deliveries)).map(({ kind }) => kind)).toEqual(
    Array(3).fill(nack('leaseLost').kind),
  );
});

test('losing the stream during the dedup claim releases the key without calling the handler', async () => {
  const { frozen, records, effects, process, other, keys, dedup } = setUp();
  const freezing: RecordStore<DedupRecord> = {
    get: keys.get,
    async put(...args) {
      if (effects.length === 0) {
        frozen.freeze(leaseMs);
        await other();
      }
      return keys.put(...args);
    },
  };
  const verdict = await process(
    records,
    dedup(freezing)(async () => void effects.push('thawed')),
  );
  expect([verdict, effects]).toEqual([nack('leaseLost'), ['other']]);
  expect((await keys.get(`c~${hash('k1')}`))?.record).toMatchObject({
    state: 'failed',
    attempts: 0,
  });
});

test('the handler is not called if a renewal detects a takeover during the dedup claim', async () => {
  const { time, frozen, records, effects, process, other, keys, dedup } = setUp();
  const freezing: RecordStore<DedupRecord> = {
    get: keys.get,
    async put(...args) {
      if (effects.length === 0) {
        frozen.freeze(leaseMs);
        await other();
        await time.advance(leaseMs / 3);
      }
      return keys.put(...args);
    },
  };
  const verdict = await process(
    records,
    dedup(freezing)(async () => void effects.push('thawed')),
  );
  expect([verdict, effects]).toEqual([nack('leaseLost'), ['other']]);
});

test('a process that lost its stream does not dead-letter a message handled elsewhere', async () => {
  const { frozen, records, process, other, deadLetters } = setUp();
  const verdict = await process(records, async () => {
    frozen.freeze(leaseMs);
    expect(await other()).toEqual(ack('processed'));
    return deadLetter('refused', 'the order exists already');
  });
  expect([verdict, deadLetters.kept.length]).toEqual([nack('leaseLost'), 0]);
});

test('a takeover in the same process counts a failing handler call once', async () => {
  const { frozen, records, process, keys, dedup } = setUp();
  const failure = gate();
  const handler = vi.fn(() => failure.opened.then(() => Promise.reject(new Error('down'))));
  const handle = dedup(keys)(handler);
  const first = process(records, handle);
  await new Promise(setImmediate);
  frozen.freeze(leaseMs);
  const takeover = process(records, handle);
  await new Promise(setImmediate);
  failure.open();
  expect(await Promise.all([first, takeover])).toMatchObject([{ kind: 'nack' }, { kind: 'nack' }]);
  expect(handler).toHaveBeenCalledOnce();
  expect((await records.get('c~s'))?.record).toMatchObject({ last: 0, runId: '', attempts: 1 });
});
