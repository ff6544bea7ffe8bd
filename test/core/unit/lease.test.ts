import { describe, expect, test } from 'vitest';
import { anySignal } from '../../../src/shared/core/delivery.ts';
import { Lease, type Leased } from '../../../src/shared/core/lease.ts';
import type { Clock, RecordStore } from '../../../src/shared/core/ports.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { faultyStore, type StoreFault } from '../../support/fakes/faulty-store.ts';
import { freezingClock } from '../../support/time/frozen-clock.ts';
import { gate, manualSystem } from '../../support/time/manual-system.ts';

type Held = Leased & { readonly state: string };

/**
 * @param claimTookMs the time between sending the claim and receiving its confirmation
 * @param storeOf returns the store that the lease holder uses after the claim
 */
async function hold(
  faults: (StoreFault | 'none')[] = [],
  claimTookMs = 0,
  storeOf = (records: RecordStore<Held>, _clock: Clock) => records,
) {
  const system = manualSystem();
  const records = memoryRecordStore<Held>(system.clock);
  const record: Held = { rev: 1, runId: 'me', leaseMs: 3_000, state: 'running' };
  const put = await records.put('k', record, 'absent', 'forever');
  if (!('version' in put)) throw new Error('the key was taken');
  const parts = {
    store: faultyStore(storeOf(records, system.clock), faults),
    system,
    storeTimeoutMs: 500,
  };
  const lease = new Lease<Held>(parts, silentLog, {
    key: 'k',
    record,
    version: put.version,
    sentAtMs: system.clock.monotonicMs() - claimTookMs,
    keepMs: 'forever',
  });
  return { system, records, lease, store: parts.store };
}

const done = (record: Held): Held => ({ ...record, state: 'done' });

describe('lease', () => {
  test('is renewed after each third of its duration', async () => {
    const { system, records, lease } = await hold();
    await system.time.advance(999);
    expect((await records.get('k'))?.record.rev).toBe(1);
    await system.time.advance(1);
    expect((await records.get('k'))?.record.rev).toBe(2);
    await system.time.advance(9_000);
    expect(lease.signal().aborted).toBe(false);
    expect(await lease.end(done, 'forever')).toBe('applied');
    expect((await records.get('k'))?.record).toMatchObject({ state: 'done', runId: 'me', rev: 12 });
  });

  test.each([
    ['another run has taken over', 'other', false],
    ['the caller has released the lease', '', true],
  ])('stops writing, even a queued renewal, if %s during a lock', async (_, runId, isEnd) => {
    const { system, records, lease } = await hold();
    const lock = (await lease.lock()) ?? expect.fail();
    const renewal = lease.renew();
    await records.put('k', { ...lock.record, rev: 2, runId }, lock.version, 'forever');
    const there = await records.get('k');
    await lock.settle({ ...lock.record, runId: '' }, false);
    expect(await renewal).toBe(isEnd);
    await system.time.advance(10_000);
    expect((await records.get('k'))?.version).toBe(there?.version);
  });

  test('writes nothing more after its end', async () => {
    const { system, records, lease } = await hold();
    await lease.end(done, 'forever');
    await system.time.advance(10_000);
    expect((await records.get('k'))?.record.rev).toBe(2);
    expect(lease.signal().aborted).toBe(false);
  });

  test('aborts its signal on expiry if every renewal fails', async () => {
    const { system, lease } = await hold(Array.from({ length: 200 }, () => 'failed'));
    await system.time.advance(2_999);
    expect(lease.signal().aborted).toBe(false);
    await system.time.advance(1);
    expect(lease.signal().aborted).toBe(true);
  });

  test.each([
    [2_500, 500],
    [2_999, 1],
    [3_500, 0],
  ])(
    'starts when the claim is sent: after a claim of %d ms, expires in %d ms',
    async (claimTookMs, leftMs) => {
      const { system, lease } = await hold(
        Array.from({ length: 200 }, () => 'failed'),
        claimTookMs,
      );
      await system.time.advance(Math.max(leftMs - 1, 0));
      expect(lease.signal().aborted).toBe(leftMs === 0);
      await system.time.advance(1);
      expect(lease.signal().aborted).toBe(true);
    },
  );

  test('times the first renewal from when the claim was sent, and renews at once if overdue', async () => {
    for (const [claimTookMs, renewedAfterMs] of [
      [600, 400],
      [2_500, 0],
    ] as const) {
      const { system, records, lease } = await hold([], claimTookMs);
      await system.time.advance(Math.max(renewedAfterMs - 1, 0));
      expect((await records.get('k'))?.record.rev).toBe(renewedAfterMs === 0 ? 2 : 1);
      await system.time.advance(1);
      expect((await records.get('k'))?.record.rev).toBe(2);
      await system.time.advance(2_000);
      expect(lease.signal().aborted).toBe(false);
      await lease.end(done, 'forever');
    }
  });

  test('can be completed after expiry if no other run has taken over', async () => {
    const { system, lease } = await hold(Array.from({ length: 30 }, () => 'failed'));
    await system.time.advance(3_500);
    expect(lease.signal().aborted).toBe(true);
    const end = lease.end(done, 'forever');
    await system.time.advance(5_000);
    expect(await end).toBe('applied');
  });

  test('is lost to a run that took over, which keeps its record', async () => {
    const { system, records, lease } = await hold();
    const current = await records.get('k');
    await records.put(
      'k',
      { rev: 2, runId: 'other', leaseMs: 3_000, state: 'running' },
      current?.version ?? '',
      'forever',
    );
    await system.time.advance(1_000);
    expect(lease.signal().aborted).toBe(true);
    expect(await lease.end(done, 'forever')).toBe('lost');
    expect((await records.get('k'))?.record).toMatchObject({ runId: 'other', state: 'running' });
  });

  test('can be completed after the response to its last renewal is lost', async () => {
    const { system, records, lease } = await hold(['answer-lost']);
    await system.time.advance(1_100);
    expect(await lease.end(done, 'forever')).toBe('applied');
    expect((await records.get('k'))?.record).toMatchObject({ state: 'done', rev: 3 });
  });

  test('detects on completion that another run took over after the last renewal', async () => {
    const { records, lease } = await hold();
    const current = await records.get('k');
    await records.put(
      'k',
      { rev: 2, runId: 'other', leaseMs: 3_000, state: 'running' },
      current?.version ?? '',
      'forever',
    );
    expect(await lease.end(done, 'forever')).toBe('lost');
    expect((await records.get('k'))?.record).toMatchObject({ runId: 'other', state: 'running' });
  });

  test('stays valid if the store loses its record, and rewrites the record on completion', async () => {
    const { system, store, lease } = await hold([], 0, (_, clock) =>
      memoryRecordStore<Held>(clock),
    );
    await system.time.advance(2_500);
    expect([lease.signal().aborted, await store.get('k')]).toEqual([false, undefined]);
    expect(await lease.end(done, 'forever')).toBe('recordLost');
    expect((await store.get('k'))?.record).toMatchObject({ runId: 'me', state: 'done' });
  });

  test('waits for a pending renewal before the final write', async () => {
    const answers = gate();
    const { system, store, lease } = await hold([], 0, (records) => ({
      get: records.get,
      put: async (...args) => {
        await answers.opened;
        return records.put(...args);
      },
    }));
    await system.time.advance(1_000);
    const end = lease.end(done, 'forever');
    await system.time.advance(0);
    expect(store.calls).toEqual(['put']);
    answers.open();
    expect([await end, store.calls]).toEqual(['applied', ['put', 'put']]);
  });

  /** A store whose first put stays pending until the test calls `late.land`. */
  const storeWithLatePut = () => {
    const late = { land: async () => {} };
    const storeOf = (records: RecordStore<Held>): RecordStore<Held> => ({
      get: records.get,
      put(...args) {
        if (landed) return records.put(...args);
        landed = true;
        return new Promise((resolve) => {
          late.land = () => records.put(...args).then(resolve);
        });
      },
    });
    let landed = false;
    return { late, storeOf };
  };

  test('writes the final record even if a timed-out renewal is applied just before', async () => {
    const { late, storeOf } = storeWithLatePut();
    const { system, records, lease } = await hold([], 0, storeOf);
    await system.time.advance(1_600);
    await late.land();
    expect((await records.get('k'))?.record).toMatchObject({ state: 'running', rev: 2 });
    expect(await lease.end(done, 'forever')).toBe('applied');
    expect((await records.get('k'))?.record).toMatchObject({ state: 'done' });
  });

  test('gives the holder’s write a higher revision than a timed-out renewal', async () => {
    const { late, storeOf } = storeWithLatePut();
    const { system, records, lease } = await hold([], 0, storeOf);
    await system.time.advance(1_600);
    await late.land();
    const lock = await lease.lock();
    expect(lock && lock.record.rev + 1).toBeGreaterThan((await records.get('k'))?.record.rev ?? 0);
    lock?.release();
  });

  describe('in a process that was frozen', () => {
    async function frozen(storeOf?: (records: RecordStore<Held>) => RecordStore<Held>) {
      const clock = freezingClock(manualSystem().time);
      const system = { ...manualSystem(), clock };
      const records = memoryRecordStore<Held>(clock);
      const record: Held = { rev: 1, runId: 'me', leaseMs: 3_000, state: 'running' };
      const put = await records.put('k', record, 'absent', 'forever');
      if (!('version' in put)) throw new Error('the key was taken');
      const parts = { store: storeOf?.(records) ?? records, system, storeTimeoutMs: 500 };
      const claimed = {
        key: 'k',
        record,
        version: put.version,
        sentAtMs: clock.monotonicMs(),
        keepMs: 'forever' as const,
      };
      return { clock, records, lease: new Lease<Held>(parts, silentLog, claimed) };
    }

    test('reports expiry through its signal before any timer has fired', async () => {
      const { clock, lease } = await frozen();
      const [signal, joined, refused] = [
        lease.signal(),
        anySignal(new AbortController().signal, lease.signal()),
        lease.signal(),
      ];
      expect([signal.aborted, joined.aborted]).toEqual([false, false]);
      clock.freeze(3_000);
      expect(() => joined.throwIfAborted()).toThrow('the lease of 3000 ms is over');
      expect([signal.aborted, joined.aborted]).toEqual([true, true]);
      expect(refused.reason).toEqual(new Error('the lease of 3000 ms is over'));
    });

    test('can be renewed after expiry, unless another run has taken over', async () => {
      const { clock, records, lease } = await frozen();
      expect(lease.isOver()).toBe(false);
      clock.freeze(3_000);
      expect([lease.isOver(), await lease.renew(), lease.isOver(), lease.signal().aborted]).toEqual(
        [true, true, false, false],
      );
      clock.freeze(3_000);
      const current = await records.get('k');
      await records.put(
        'k',
        { rev: 3, runId: 'other', leaseMs: 3_000, state: 'running' },
        current?.version ?? '',
        'forever',
      );
      expect([await lease.renew(), lease.signal().aborted]).toEqual([false, true]);
    });
  });
});

describe('a lease whose work runs under a row lock', () => {
  async function stalled() {
    const system = manualSystem();
    const clock = freezingClock(system.clock);
    const store = memoryRecordStore<Held>(clock);
    const record: Held = { rev: 1, runId: 'me', leaseMs: 3_000, state: 'running' };
    const put = await store.put('k', record, 'absent', 'forever');
    if (!('version' in put)) throw new Error('the key was taken');
    const lease = new Lease<Held>(
      { store, system: { ...system, clock }, storeTimeoutMs: 500, locksRows: true },
      silentLog,
      { key: 'k', record, version: put.version, sentAtMs: clock.monotonicMs(), keepMs: 'forever' },
    );
    const signal = lease.signal();
    clock.freeze(3_000);
    const takeOver = () =>
      store.put('k', { ...record, rev: 2, runId: 'other' }, put.version, 'forever');
    return { lease, signal, takeOver };
  }

  test('keeps its signal after a stall, if no other run has taken over', async () => {
    const { lease, signal } = await stalled();
    expect([lease.isOver(), signal.aborted]).toEqual([true, false]);
    expect([await lease.lockRow(), signal.aborted]).toEqual([expect.anything(), false]);
  });

  test('aborts its signal and gets no lock, if another run took over during a stall', async () => {
    const { lease, signal, takeOver } = await stalled();
    await takeOver();
    expect([await lease.lockRow(), signal.aborted]).toEqual([undefined, true]);
    expect(signal.reason).toEqual(new Error('another run took over'));
  });
});
