import { describe, expect, test } from 'vitest';
import { waitBecause } from '../../../../src/shared/fifo/decide.ts';
import {
  decideWait,
  farAheadDelta,
  farAheadPauseMs,
  type WaitFacts,
} from '../../../../src/shared/fifo/parking/decide-wait.ts';
import type { TurnWait } from '../../../../src/shared/fifo/reconcile/rare-case.ts';

/**
 * The default input: a pulled message has just arrived, and the same worker is still handling an
 * earlier message of its stream.
 */
const usual: WaitFacts = {
  holdMs: 2_000,
  nowMs: 0,
  sinceMs: 0,
  endsAtMs: 1_800_000,
  movedAtMs: -10_000,
  isOver: false,
  isLeftToPeers: false,
  isInLine: true,
  isFarAhead: false,
  takesTurns: false,
  hasRoom: true,
  mayKeepSlot: true,
  mayWaitLong: true,
  mayBeStored: false,
};

const early = { ...waitBecause('early'), delta: 200, isHeld: true };
const free = { ...early, isHeld: false };
const guard = (leftMs: number) => ({ ...waitBecause('copyOfGuard', leftMs), leaseMs: 60_000 });
const moving = (nowMs: number) => ({ nowMs, movedAtMs: nowMs });
const far = { isFarAhead: true };
const first = { isInLine: false };
const noRelease = { hasRoom: undefined };

type Case = readonly [string, Partial<WaitFacts>, TurnWait | undefined, string];

function checkCases(cases: readonly Case[]) {
  test.each(cases)('%s', (_, facts, found, expected) => {
    const wait = decideWait({ ...usual, ...facts }, found);
    const place = wait?.fillsFlowControl ? 'beyond the share' : wait?.place;
    expect(wait ? `${place} until ${wait.untilMs}` : 'no wait').toBe(expected);
  });
}

// biome-ignore format: a table
describe('a delivery in line', () => checkCases([
  ['waits for holdMs', {}, undefined, 'withoutSlot until 2000'],
  ['waits no longer than that', { nowMs: 2_000 }, early, 'no wait'],
  ['does not wait without holdMs', { holdMs: 0 }, early, 'no wait'],
  ["waits for holdMs after its stream's last commit", moving(60_000), early, 'withoutSlot until 62000'],
  ['waits only while its ack deadline is extended', moving(1_799_000), early, 'withoutSlot until 1800000'],
  ['waits five seconds if its stream takes turns', { ...moving(4_000), takesTurns: true }, early, 'withoutSlot until 5000'],
  ['waits a longer holdMs if its stream takes turns', { ...moving(4_000), takesTurns: true, holdMs: 9_000 }, early, 'withoutSlot until 9000'],
  ['waits a shorter holdMs if its stream takes turns and stands still', { takesTurns: true }, early, 'withoutSlot until 2000'],
  ['does not wait in its slot if there is no room', { hasRoom: false }, early, 'no wait'],
  ["does not wait for another worker's run", { isLeftToPeers: true }, early, 'no wait'],
  ['does not wait once its wait is over', { isOver: true }, early, 'no wait'],
  ['waits for a busy stream', {}, waitBecause('busy', 60_000), 'withoutSlot until 2000'],
]));

// biome-ignore format: a table
describe('a delivery that keeps its slot', () => checkCases([
  ['is the first of its stream', first, early, 'inSlot until 2000'],
  ['cannot release the slot', noRelease, early, 'inSlot until 2000'],
  ['gains no time from commits', { ...noRelease, ...moving(1_500) }, early, 'inSlot until 2000'],
  ['needs no room', { ...first, hasRoom: false }, early, 'inSlot until 2000'],
  ['does not exceed holdMessages', { ...first, mayKeepSlot: false }, early, 'no wait'],
  ["does not wait for another worker's run", { ...first, isLeftToPeers: true }, early, 'no wait'],
]));

// biome-ignore format: a table
describe('a delivery that is far ahead', () => checkCases([
  ['waits five seconds without room', { ...far, hasRoom: false }, early, 'beyond the share until 5000'],
  ["waits five seconds for another worker's run", { ...far, ...first, isLeftToPeers: true }, early, 'beyond the share until 5000'],
  ['uses the share while it may', far, early, 'withoutSlot until 2000'],
  ['goes on waiting after holdMs', { ...far, nowMs: 2_000 }, early, 'beyond the share until 5000'],
  ['waits no longer than that', { ...far, ...moving(5_000), hasRoom: false }, early, 'no wait'],
  ['waits longer while it has room and its stream moves', { ...far, ...moving(9_000) }, early, 'withoutSlot until 11000'],
  ['does not wait once its wait is over', { ...far, isOver: true }, early, 'no wait'],
  ['is parked if it is the first of a free stream', { ...far, ...first, isLeftToPeers: true }, free, 'no wait'],
  ['waits if a lower delivery looks after a free stream', { ...far, hasRoom: false }, free, 'beyond the share until 5000'],
  ['is parked if it has moved the cursor', { ...far, hasRoom: false }, { ...early, hasMovedCursor: true }, 'no wait'],
]));

// biome-ignore format: a table
describe("a duplicate of a run's guard", () => checkCases([
  ['waits as long as the run may take', { isOver: true, ...first }, guard(60_000), 'withoutSlot until 60000'],
  ['keeps its slot if there is no room', { hasRoom: false }, guard(60_000), 'inSlot until 60000'],
  ['does not take the last slot', { hasRoom: false, mayKeepSlot: false }, guard(60_000), 'no wait'],
  ['waits only for holdMs in a push request', { ...noRelease, mayWaitLong: false }, guard(60_000), 'inSlot until 2000'],
  ['is stored during a long run', { mayBeStored: true }, guard(30_000), 'no wait'],
  ['is not stored just before the lease ends', { mayBeStored: true }, guard(3_000), 'withoutSlot until 3000'],
]));

test.each(['retry', 'blocked', 'noConnection', 'start', 'epoch', 'renamed'] as const)(
  'a delivery does not wait in memory for the reason %s',
  (reason) => {
    expect(decideWait({ ...usual, ...far }, waitBecause(reason, 1_000))).toBeUndefined();
  },
);

test('far ahead means over 100, and beyond what another worker needs soon', () => {
  expect(farAheadDelta()).toBe(100);
  expect(farAheadDelta({ recentAdvance: 50, groupSize: 1 })).toBe(100);
  expect(farAheadDelta({ recentAdvance: 50, groupSize: 100 })).toBe(850);
});

test('a timeout ends the waits far ahead unless 200 messages a second were settled', () => {
  expect([0, 999, 1_000].map(farAheadPauseMs)).toEqual([30_000, 30_000, 0]);
});
