import { isDeepStrictEqual } from 'node:util';
import { expect } from 'vitest';
import { recorded } from '../../../src/cli/plan/recorded.ts';
import { type Counts, countedIn, nameOf, type Way } from '../../../src/cli/plan/ways.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { warmedUp } from '../../../tools/bench/cost/arrivals.ts';
import { startProgram } from '../../../tools/bench/cost/programs.ts';
import { openRig } from '../../../tools/bench/cost/rig.ts';
import { ways } from '../../../tools/bench/cost/ways.ts';

export const stale = 'the table of `plan` is stale: npm run bench -- cost --only counts --record';

const sample: readonly Way[] = [
  { via: 'connect', store: 'two-tier', order: 'outbox' },
  { via: 'connect', store: 'firestore', order: 'compact' },
  { via: 'connect', store: 'inbox', delay: 'ledger' },
];

/**
 * More setups, which cover what `sample` does not: the deployed functions, the low-level library
 * and batched commits.
 */
const releaseSample: readonly Way[] = [
  { via: 'connect', store: 'inbox', order: 'outbox', commitEvery: 50 },
  { via: 'library', store: 'firestore', order: 'outbox' },
  { via: 'functions', store: 'redis' },
  { via: 'functions', store: 'firestore', order: 'outbox', delay: 'ledger' },
];

const named = (way: Way) => [nameOf(way), way] as const;
export const sampledWays = sample.map(named);
export const releaseWays = releaseSample.map(named);
export const otherWays = ways
  .filter(
    (way) => ![...sample, ...releaseSample].some((sampled) => isDeepStrictEqual(sampled, way)),
  )
  .map(named);

/**
 * Long intervals, so that no timer-driven work is counted in a round, however slow the round is.
 */
const longTimers = {
  OUTBOX_RELAY_POLL_MS: '600000',
  OUTBOX_HANDOFF_MS: '600000',
  STORE_TIMEOUT_MS: '60000',
};

/**
 * The operation counts to compare. Omits byte counts, which depend on id lengths and the Redis
 * version, and the periodic reads of operator commands from `ptk-relays`.
 */
const operations = (counts: Counts = {}) =>
  Object.fromEntries(
    Object.entries(counts).filter(([name]) => !/Bytes|^reads ptk-relays/.test(name)),
  );

/**
 * A worker watches the ledger, and a watch reports each of an entry's writes or only the last. So
 * these reads vary with timing, and must only stay within twice the recorded number.
 */
function withWatchedReads(way: Way, counts: Record<string, number | undefined>) {
  const reads = counts['reads ptk-delays'];
  if (way.via !== 'connect' || reads === undefined) return counts;
  const isNear = (counted: number) => counted > 0 && counted <= 2 * reads;
  return { ...counts, 'reads ptk-delays': expect.toSatisfy(isNear, `at most ${2 * reads}`) };
}

/**
 * Sends single messages through this setup, and compares the counted operations with the recorded
 * table that the `plan` command uses to estimate costs.
 */
export async function expectRecordedCost(way: Way): Promise<void> {
  const rig = await openRig(
    way,
    (_, servers) => startProgram(way, { ...servers, ...longTimers }),
    manualTime(Date.now()),
  );
  try {
    const count = await warmedUp(rig, 3);
    for (const arrival of way.delay ? (['single'] as const) : (['single', 'redelivered'] as const))
      expect(operations(await count(arrival)), stale).toEqual(
        withWatchedReads(way, operations(countedIn(recorded, way)?.arrivals[arrival])),
      );
  } finally {
    await rig.count(rig.program.flush).finally(rig.close);
  }
}
