import { expect, test } from 'vitest';
import { type Cursor, freshCursor, withPassedSource } from '../../../src/shared/fifo/cursor.ts';
import { decideTurn } from '../../../src/shared/fifo/reconcile/decide.ts';
import {
  decideSkipAfterRestore,
  relationToRestore,
  rewoundTo,
} from '../../../src/shared/fifo/restore/decide-restore.ts';

/**
 * A message that got its sequence number at second `at`. Its predecessor got its number at second
 * `previous`.
 */
const message = (sequence: number, at: number, previous: number, restoredAtMs?: number) => ({
  epoch: 5,
  sequence,
  key: `key-${at}`,
  originMs: at * 1_000,
  isTombstone: false,
  source: { origin: 'aaaaaaaaaaaa', stamp: at * 1e6, previous: previous * 1e6, restoredAtMs },
});
type Numbered = ReturnType<typeof message>;

/**
 * Advances the cursor past these messages, without adding them to its list of `recent` messages.
 * This is the state after many later messages have been handled.
 */
function passed(before: Cursor, ...all: Numbered[]): Cursor {
  let cursor = before;
  for (const { sequence, source } of all)
    cursor = withPassedSource({ ...cursor, last: sequence }, sequence, source);
  return cursor;
}

const decisionsOn = (record: Cursor, ...all: Numbered[]) =>
  all.map((one) => {
    const stored = { record, version: '1' as never, writtenAtMs: 0, nowMs: 0 };
    const decision = decideTurn(stored, one);
    if (decision.kind !== 'ack') return decision.kind;
    return decision.letter ? 'lost' : 'duplicate';
  });

const [inBackup, old2, old3] = [message(1, 10, 0), message(2, 20, 10), message(3, 30, 20)];
const [new2, new3, new4] = [message(2, 100, 10), message(3, 110, 100), message(4, 120, 110)];

test('a rolled-back message that arrives long after a rewind is not a duplicate', () => {
  const cursor = passed(rewoundTo(passed(freshCursor(5, 1), inBackup, old2), new2), new2, new3);
  expect(decisionsOn(cursor, old3, inBackup, new2)).toEqual(['lost', 'duplicate', 'duplicate']);
});

test('after a confirmed restore without a rewind, a rolled-back message is not a duplicate', () => {
  const [first, second] = [message(2, 100, 10, 90_000), message(3, 110, 100, 90_000)];
  const cursor = passed(freshCursor(5, 1), inBackup, first, second);
  expect(decisionsOn(cursor, old2, old3, inBackup, first)).toEqual([
    'lost',
    'lost',
    'duplicate',
    'duplicate',
  ]);
});

test('messages skipped after a restore are not treated as duplicates', () => {
  const before = passed(freshCursor(5, 1), inBackup, old2, old3);
  const skip = decideSkipAfterRestore(before, new4, 3);
  if (typeof skip === 'string') throw new Error(skip);
  const cursor = passed(skip(before, 'write'), new4);
  expect(decisionsOn(cursor, new2, new3, inBackup)).toEqual(['lost', 'lost', 'duplicate']);
});

test.each([
  ['is rolled back if it is next and names another predecessor', message(3, 95, 20), 'rolledBack'],
  ['is rolled back if it is over 10 s older', message(4, 89, 30), 'rolledBack'],
  ['shows no restore if a clock error explains its stamp', message(4, 90, 30), undefined],
])('a message ahead of the cursor with an older stamp %s', (_, arrival, relation) => {
  expect(relationToRestore(passed(freshCursor(5, 1), inBackup, new2), arrival)).toBe(relation);
});
