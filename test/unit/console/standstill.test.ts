import { describe, expect, test } from 'vitest';
import { decideStandstill, remediesOf, type Sight } from '../../../src/console/reads/decide.ts';
import type { Stored } from '../../../src/shared/core/ports.ts';
import { type Cursor, freshCursor } from '../../../src/shared/fifo/cursor.ts';

const nowMs = 10_000_000;
const minute = 60_000;

/** A consumer that has done numbers 1 to 3 of epoch 100, so long ago. */
const at3 = (changes: Partial<Cursor> = {}, agoMs = minute): Stored<Cursor> => ({
  record: { ...freshCursor(100, 1), last: 3, started: 3, ...changes },
  ...{ version: 'v', writtenAtMs: nowMs - agoMs, nowMs },
});
const parked = (seq: number, changes: Partial<NonNullable<Sight['lowest']>> = {}): Sight['lowest'] => ({
  ...{ epoch: 100, seq, reason: 'early', parkedAtMs: nowMs - minute, dueAtMs: nowMs + 1 },
  ...changes,
});
const entry = (changes: Partial<NonNullable<Sight['entry']>>): Sight['entry'] => ({
  ...{ state: 'published', attempts: 0, messageId: 'm4', nextAttemptAtMs: undefined, writtenAtMs: nowMs - 10 * minute },
  ...changes,
});
/** Numbers up to 9 were given, and 5 is parked. */
const sight = (changes: Partial<Sight>): Sight => ({
  ...{ cursor: at3(), numbering: { next: 10, epoch: 100 }, lowest: parked(5), entry: undefined, delay: undefined, nowMs },
  ...changes,
});

const failure = { name: 'TypeError', code: '', place: 'src/billing.ts:17' };
const sinceMs = nowMs - 2 * minute;

describe('why a stream stands still, and what mends it', () => {
  test.each<[string, Partial<Sight>, object, string | undefined, string[]]>([
    [
      'a run holds it',
      { cursor: at3({ runId: 'r', leaseMs: 2 * minute, started: 4, attempts: 1, tried: { seq: 4, sinceMs } }) },
      { kind: 'running', seq: 4, attempt: 2, sinceMs, leaseEndsAtMs: nowMs + minute },
      undefined,
      [],
    ],
    [
      'its next number failed as often as it may',
      { cursor: at3({ attempts: 3, blocked: { seq: 4, reason: 'attempts', sinceMs, failure } }), lowest: parked(4, { reason: 'blocked' }) },
      { kind: 'failed', seq: 4, attempts: 3, sinceMs, failure },
      'resume',
      ['skip'],
    ],
    [
      'it goes to a lane',
      { cursor: at3({ blocked: { seq: 2, reason: 'attempts', sinceMs, lane: 'lane' } }) },
      { kind: 'diverted', seq: 2, lane: 'lane', sinceMs },
      'resume',
      [],
    ],
    [
      'the counter was made anew',
      { cursor: at3({ blocked: { seq: 1, reason: 'epoch', sinceMs, epoch: 200 } }), lowest: parked(1, { epoch: 200, reason: 'epoch' }) },
      { kind: 'newEpoch', seq: 1, epoch: 200, sinceMs },
      'reset',
      [],
    ],
    [
      'the counter was made anew, and a number of the old one is still to be done',
      { cursor: at3({ blocked: { seq: 1, reason: 'epoch', sinceMs, epoch: 200 } }), lowest: parked(4) },
      { kind: 'parked', seq: 4 },
      'resume',
      [],
    ],
    [
      'the next number is written down, and a relay may publish it',
      { entry: entry({ state: 'pending', messageId: null, nextAttemptAtMs: nowMs, attempts: 2 }) },
      { kind: 'unpublished', seq: 4, dueAtMs: nowMs, attempts: 2 },
      'relay',
      [],
    ],
    [
      'the same, while relays back off',
      { entry: entry({ state: 'pending', messageId: null, nextAttemptAtMs: nowMs + 1 }) },
      { kind: 'unpublished', seq: 4, dueAtMs: nowMs + 1 },
      undefined,
      [],
    ],
    [
      'the next number waits in the ledger',
      { entry: entry({}), delay: { id: 'call-17', dueAtMs: nowMs + minute } },
      { kind: 'delayed', seq: 4, dueAtMs: nowMs + minute, delayId: 'call-17' },
      'reschedule',
      [],
    ],
    [
      'the next number is due later, and its id is not known',
      { entry: entry({ dueAtMs: nowMs + minute }) },
      { kind: 'delayed', dueAtMs: nowMs + minute, delayId: undefined },
      undefined,
      [],
    ],
    [
      'the next number was published and has not come',
      { entry: entry({}) },
      { kind: 'published', seq: 4, messageId: 'm4', sinceMs: nowMs - 10 * minute, keepsBody: false },
      'skip',
      [],
    ],
    [
      'it was published just now, and may be on its way',
      { entry: entry({ writtenAtMs: nowMs - minute }) },
      { kind: 'published', seq: 4 },
      undefined,
      ['skip'],
    ],
    [
      'it was published, and the sweep does that again',
      { entry: entry({ keepBody: true }) },
      { kind: 'published', seq: 4, keepsBody: true },
      undefined,
      ['skip'],
    ],
    [
      'its topic refused the next number',
      { entry: entry({ state: 'dead', messageId: null }) },
      { kind: 'lost', seq: 4, why: 'refused' },
      'skip',
      [],
    ],
    ['nobody wrote the next number down', {}, { kind: 'lost', seq: 4, why: 'unwritten', sinceMs: nowMs - minute }, 'skip', []],
    [
      'nobody has written it down yet, as in direct mode',
      { cursor: at3({}, 100) },
      { kind: 'lost', seq: 4, why: 'unwritten', sinceMs: nowMs - 100 },
      undefined,
      [],
    ],
    [
      'the next number is parked, and a sweep will look',
      { lowest: parked(4) },
      { kind: 'parked', seq: 4, dueAtMs: nowMs + 1, isSwept: true },
      'resume',
      [],
    ],
    [
      'the next number is parked, and no sweep runs',
      { lowest: parked(4, { dueAtMs: nowMs - 2 * minute }) },
      { kind: 'parked', seq: 4, isSwept: false },
      'resume',
      [],
    ],
    [
      'the next number failed, and its message comes again',
      { cursor: at3({ attempts: 1, tried: { seq: 4, sinceMs } }) },
      { kind: 'retrying', seq: 4, attempts: 1, sinceMs },
      undefined,
      [],
    ],
    ['its process died', { cursor: at3({ runId: 'r', leaseMs: 1_000, started: 4 }) }, { kind: 'retrying', seq: 4 }, undefined, []],
    [
      'the next number failed half an hour ago, and has not come again',
      { cursor: at3({ attempts: 1 }, 30 * minute), entry: entry({}) },
      { kind: 'published', seq: 4 },
      'skip',
      [],
    ],
  ])('%s', (_, changes, standstill, main, beside) => {
    const decided = decideStandstill(sight(changes));
    expect(decided).toMatchObject(standstill);
    expect(remediesOf(decided, nowMs)).toEqual({ main, beside });
  });
});

describe('nothing is wrong', () => {
  test.each<[string, Partial<Sight>, object]>([
    ['where all numbers are done', { numbering: { next: 4, epoch: 100 }, lowest: undefined }, { kind: 'idle' }],
    ['where nobody has numbered it since', { numbering: undefined, lowest: undefined }, { kind: 'idle' }],
    ['where the consumer has seen none of its messages', { cursor: undefined, lowest: undefined, entry: entry({}) }, { kind: 'unknown' }],
  ])('%s', (_, changes, standstill) => {
    expect(decideStandstill(sight(changes))).toEqual(standstill);
  });
});

describe('a consumer that has done no number yet', () => {
  test.each<[string, Partial<Sight>, object]>([
    ['waits for number 1', { entry: entry({}) }, { kind: 'published', seq: 1 }],
    [
      'waits for number 1, which nobody has published',
      { lowest: undefined, entry: entry({ state: 'pending' }) },
      { kind: 'unpublished', seq: 1 },
    ],
    ['begins with what it sees first', { lowest: parked(57, { reason: 'start' }) }, { kind: 'parked', seq: 57 }],
  ])('%s', (_, changes, standstill) => {
    expect(decideStandstill(sight({ cursor: undefined, ...changes }))).toMatchObject(standstill);
  });
});
