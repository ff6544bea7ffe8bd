import { expect, test, vi } from 'vitest';
import { pause } from '../../../src/shared/core/time.ts';
import { createAdmission, type Permit } from '../../../src/shared/execution/admission.ts';
import { createExecutor } from '../../../src/shared/execution/executor.ts';
import type { Hold } from '../../../src/shared/execution/job.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

/**
 * A consumer whose transactions take 50 ms. If several overlap on one document, only the first
 * commits.
 */
function consumer() {
  const system = manualSystem();
  const admission = createAdmission(system.clock);
  const warn = vi.fn();
  const parts = { consumer: 'c', system, log: { ...silentLog, warn } };
  const executor = createExecutor(parts, () => {}, { admission, send: async () => {} });
  const versions = new Map<unknown, number>();
  const seen = { runs: 0, commits: 0, nacks: 0, open: 0, mostOpen: 0 };
  const handle = async (document: unknown, takesMs = 50) => {
    const hold = {
      lease: { isLost: () => false },
      phase: executor.phaseOfClaim(false),
      recordStart: async () => true,
    } as unknown as Hold;
    const permit = await executor.acquire([hold]);
    if ('kind' in permit) return permit.kind;
    const result = await executor.repeatOnConflict(permit, async () => {
      if (executor.isStopped()) return 'stopped';
      const read = versions.get(document) ?? 0;
      seen.runs += 1;
      seen.mostOpen = Math.max(seen.mostOpen, ++seen.open);
      await pause(system.clock, takesMs);
      seen.open -= 1;
      if ((versions.get(document) ?? 0) !== read) return 'contended';
      versions.set(document, read + 1);
      return 'committed';
    });
    permit.release();
    seen[result === 'committed' ? 'commits' : 'nacks'] += 1;
    return result;
  };
  /**
   * Handles a backlog of `count` messages, 50 at a time.
   * @returns the time taken, in units of one transaction's duration
   */
  const drain = async (count: number, documentOf: (n: number) => unknown) => {
    const sinceMs = system.clock.monotonicMs();
    let [next, endedAtMs] = [0, sinceMs];
    const worker = async () => {
      while (next < count) await handle(documentOf(next++));
      endedAtMs = system.clock.monotonicMs();
    };
    let isDone = false;
    void Promise.all(Array.from({ length: 50 }, worker)).then(() => (isDone = true));
    while (!isDone) await system.time.advance(50);
    return (endedAtMs - sinceMs) / 50;
  };
  return { system, admission, executor, warn, seen, handle, drain };
}

test('messages for one hot document take turns, and lasting contention gets one warning', async () => {
  const { seen, warn, drain } = consumer();
  const rounds = await drain(500, () => 'hot');
  expect(seen).toMatchObject({ commits: 500, nacks: 0 });
  expect(seen.runs).toBeLessThan(600);
  expect(rounds).toBeLessThan(500 * 1.1);
  expect(warn).toHaveBeenCalledExactlyOnceWith(
    expect.objectContaining({ consumer: 'c' }),
    expect.stringContaining('spread the writes'),
  );
});

test('rare conflicts neither slow other messages nor cause a warning', async () => {
  const { seen, warn, drain } = consumer();
  const rounds = await drain(12_000, (n) => (n % 500 < 2 ? 'shared' : n));
  expect(seen.runs).toBeGreaterThan(seen.commits);
  expect(rounds).toBeLessThan((12_000 / 50) * 1.1);
  expect(warn).not.toHaveBeenCalled();
});

test('full concurrency returns when the contention ends', async () => {
  const { seen, executor, drain } = consumer();
  await drain(100, () => 'hot');
  seen.mostOpen = 0;
  await drain(500, (n) => n);
  expect([seen.mostOpen, executor.phaseOfClaim(true)]).toEqual([50, undefined]);
});

/**
 * A consumer that has lowered its concurrency limit to one after a conflict, and whose only slot is
 * taken by a slow transaction.
 */
async function limited() {
  const world = consumer();
  const permit = (await world.executor.acquire([])) as Permit;
  permit.conflicted();
  permit.release();
  void world.handle('slow', 3_600_000);
  await world.system.time.advance(0);
  return world;
}

test('a slow transaction holds up others for five seconds', async () => {
  const { system, seen, handle } = await limited();
  void handle('other');
  await system.time.advance(4_900);
  expect(seen.runs).toBe(1);
  await system.time.advance(200);
  expect(seen.commits).toBe(1);
});

test('a message that waits for its turn has not started, and a close ends the wait', async () => {
  const { admission, executor, handle } = await limited();
  expect(executor.phaseOfClaim(false)).toBe('waiting');
  const waiting = handle('other');
  admission.close(60_000);
  expect(await waiting).toBe('deferred');
});

test('the back-off grows with each conflict, and retries stop after the eighth', async () => {
  const { system, executor } = consumer();
  const permit = (await executor.acquire([])) as Permit;
  const times: number[] = [];
  const result = executor.repeatOnConflict(permit, async () => {
    times.push(system.clock.monotonicMs());
    return 'contended';
  });
  await system.time.advance(60_000);
  expect(await result).toBe('contended');
  const pauses = times.slice(1).map((atMs, index) => atMs - (times[index] ?? 0));
  expect(pauses).toEqual([75, 150, 300, 600, 1_200, 1_500, 1_500]);
});
