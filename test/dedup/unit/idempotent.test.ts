import { describe, expect, test } from 'vitest';
import type { Context } from '../../../src/shared/core/delivery.ts';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { type StoreFault, silentStore } from '../../support/fakes/faulty-store.ts';
import { gate, settled } from '../../support/time/manual-system.ts';
import { idempotentWorkers, working } from '../support/memory-idempotent-workers.ts';

const code = (text: string, more = {}) => expect.objectContaining({ code: text, ...more });

/** Simulates a worker that claims the key and dies, and then lets its lease expire. */
async function diedAfterClaim({
  system,
  records,
  worker,
}: ReturnType<typeof idempotentWorkers>): Promise<void> {
  const silent = silentStore<DedupRecord>();
  const dying: RecordStore<DedupRecord> = {
    get: silent.get,
    put: (...args) => (args[2] === 'absent' ? records.put(...args) : silent.put(...args)),
  };
  void worker(dying)('k', () => new Promise(() => {}));
  await system.time.advance(3_000);
}

describe('idempotent calls', () => {
  test('keys and consumers are independent of each other', async () => {
    const { worker, store } = idempotentWorkers();
    expect(await worker()('a', working(1))).toBe(1);
    expect(await worker()('b', working(2))).toBe(2);
    expect(await worker(store, { consumer: 'others' })('a', working(3))).toBe(3);
  });

  test('an error is rethrown and releases the key', async () => {
    const { worker } = idempotentWorkers();
    const boom = new Error('boom');
    await expect(worker()('k', working(boom))).rejects.toBe(boom);
    expect(await worker()('k', working('done'))).toBe('done');
  });

  test('after maxAttempts failures, the key is rejected until its record expires', async () => {
    const { system, worker } = idempotentWorkers({ options: { maxAttempts: 2, ttlSeconds: 60 } });
    const boom = new Error('boom');
    await expect(worker()('k', working(boom))).rejects.toBe(boom);
    await expect(worker()('k', working(boom))).rejects.toBe(boom);
    await expect(worker()('k', working())).rejects.toEqual(
      code('REFUSED', { message: '2 runs of this key failed' }),
    );
    await system.time.advance(60_000);
    expect(await worker()('k', working('done'))).toBe('done');
  });

  test('a call during the first run fails with IN_PROGRESS and retryAfterMs', async () => {
    const { system, worker } = idempotentWorkers();
    const hold = gate();
    const first = worker()('k', async () => {
      await hold.opened;
      return 'first';
    });
    await system.time.advance(500);
    await expect(worker()('k', working())).rejects.toEqual(
      code('IN_PROGRESS', { retryAfterMs: 2_500 }),
    );
    hold.open();
    expect(await first).toBe('first');
    expect(await worker()('k', working())).toBe('first');
  });

  test('two calls of one process at once: one runs', async () => {
    const { worker } = idempotentWorkers();
    const idempotent = worker();
    const work = working(1);
    const outcomes = await Promise.allSettled([idempotent('k', work), idempotent('k', work)]);
    expect(outcomes).toEqual([
      { status: 'fulfilled', value: 1 },
      { status: 'rejected', reason: code('IN_PROGRESS') },
    ]);
    expect(work.runs).toBe(1);
  });

  test('another fingerprint under a completed key conflicts, and the first result is kept', async () => {
    const { worker } = idempotentWorkers();
    await worker()('k', working(1), 'print a');
    await expect(worker()('k', working(2), 'print b')).rejects.toEqual(code('KEY_CONFLICT'));
    expect(await worker()('k', working(3), 'print a')).toBe(1);
  });

  test.each(['', ' \n', '\ud800', undefined, 7])(
    'the key %j is refused, and nothing is stored',
    async (key) => {
      const { worker, store } = idempotentWorkers();
      const work = working();
      await expect(worker()(key as string, work)).rejects.toEqual(code('MALFORMED_MESSAGE'));
      expect([work.runs, store.calls]).toEqual([0, []]);
    },
  );

  test('keys of 2,000 and 2,001 characters are accepted and distinct', async () => {
    const { worker } = idempotentWorkers();
    expect(await worker()('k'.repeat(2_000), working(1))).toBe(1);
    expect(await worker()('k'.repeat(2_001), working(2))).toBe(2);
    expect(await worker()('k'.repeat(2_000), working(3))).toBe(1);
  });
});

describe('leases', () => {
  test('the callback receives its key and an increasing fencing token', async () => {
    const { worker } = idempotentWorkers();
    const seen: Context[] = [];
    const failing = async (context: Context) => {
      seen.push(context);
      throw new Error('boom');
    };
    await worker()('k', failing).catch(() => {});
    await worker()('k', failing).catch(() => {});
    const signal = expect.any(AbortSignal);
    const [first, second] = seen.map(({ fence }) => fence);
    expect(seen).toEqual([first, second].map((fence) => ({ signal, fence, idempotencyKey: 'k' })));
    expect(second).toBeGreaterThan(first ?? Number.NaN);
  });

  test('a run that loses its lease is aborted, and its result is not stored', async () => {
    const { system, records, worker } = idempotentWorkers();
    const silent = silentStore<DedupRecord>();
    let cut = false;
    // While `cut` is set, the worker cannot renew its lease. Its final write does reach the store.
    const cutOff: RecordStore<DedupRecord> = {
      get: (key) => (cut ? silent.get(key) : records.get(key)),
      put: (...args) => (cut ? silent.put(...args) : records.put(...args)),
    };
    const hold = gate();
    let signal = new AbortController().signal;
    const first = worker(cutOff, { options: { leaseMs: 3_000, storeTimeoutMs: 100 } })(
      'k',
      async (context) => {
        signal = context.signal;
        await hold.opened;
        return 'first';
      },
    );
    await system.time.advance(0);
    cut = true;
    await system.time.advance(2_999);
    expect(signal.aborted).toBe(false);
    await system.time.advance(1);
    expect(signal.aborted).toBe(true);
    expect(await worker()('k', working('second'))).toBe('second');
    cut = false;
    hold.open();
    await expect(settled(system, first)).rejects.toEqual(code('LEASE_LOST'));
    expect(await worker()('k', working())).toBe('second');
  });

  test('a run that died is taken over when its lease is over', async () => {
    const parts = idempotentWorkers();
    await diedAfterClaim(parts);
    expect(await parts.worker()('k', working('second'))).toBe('second');
  });
});

describe('with external effects', () => {
  const effects = 'external' as const;
  test.each([
    ['done', 'RESULT_NOT_KEPT', 0],
    ['runAgain', 'again', 1],
  ] as const)('a run that died is reconciled: %s', async (answer, result, runs) => {
    const asked: string[] = [];
    const reconcile = async ({ key, state }: DedupRecord) => {
      asked.push(`${key} ${state}`);
      return answer;
    };
    const parts = idempotentWorkers({ effects, reconcile });
    await diedAfterClaim(parts);
    const work = working('again');
    const call = () =>
      parts
        .worker()('k', work)
        .catch(({ code }) => code);
    expect([await call(), await call()]).toEqual([result, result]);
    expect([work.runs, asked]).toEqual([runs, ['k running']]);
  });

  test.each([['escalate' as const], [undefined]])(
    'a crashed run is not retried if the reconcile result is %s',
    async (answer) => {
      const parts = idempotentWorkers({
        effects,
        ...(answer && { reconcile: async () => answer }),
      });
      await diedAfterClaim(parts);
      const work = working();
      await expect(parts.worker()('k', work)).rejects.toEqual(code('OUTCOME_UNKNOWN'));
      expect(work.runs).toBe(0);
    },
  );

  test('an error from reconcile is rethrown, and the crashed run stays unresolved', async () => {
    const boom = new Error('bank closed');
    const parts = idempotentWorkers({ effects, reconcile: () => Promise.reject(boom) });
    await diedAfterClaim(parts);
    const work = working();
    await expect(parts.worker()('k', work)).rejects.toBe(boom);
    await expect(parts.worker()('k', work)).rejects.toBe(boom);
    expect(work.runs).toBe(0);
  });
});

describe('store failures', () => {
  test.each<[string, (StoreFault | 'none')[]]>([
    ['the response to the claim', ['answer-lost']],
    ['the claim', ['failed']],
    ['the response to the final write', ['none', 'answer-lost']],
    ['the response to the final write, whose retry then conflicts', ['none', 'own-conflict']],
  ])('the callback runs once although the store loses %s', async (_, faults) => {
    const { system, worker } = idempotentWorkers({ faults });
    const work = working('done');
    expect(await settled(system, worker()('k', work))).toBe('done');
    expect(await worker()('k', work)).toBe('done');
    expect(work.runs).toBe(1);
  });

  test('the callback does not run while the store is down', async () => {
    const { system, worker } = idempotentWorkers({ options: { storeTimeoutMs: 1_000 } });
    const work = working();
    await expect(settled(system, worker(silentStore())('k', work))).rejects.toEqual(
      code('STORE_UNAVAILABLE'),
    );
    expect(work.runs).toBe(0);
  });

  test('an unreadable record fails the call with RECORD_UNREADABLE', async () => {
    const { worker, records } = idempotentWorkers();
    const foreign: RecordStore<DedupRecord> = {
      get: async () => ({
        record: { v: 2 } as unknown as DedupRecord,
        version: '1',
        writtenAtMs: 0,
        nowMs: 0,
      }),
      put: async () => ({ conflict: await foreign.get('') }),
    };
    const work = working();
    await expect(worker(foreign)('k', work)).rejects.toEqual(code('RECORD_UNREADABLE'));
    expect([work.runs, await records.get('k')]).toEqual([0, undefined]);
  });
});
