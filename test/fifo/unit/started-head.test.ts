import { expect, test } from 'vitest';
import { type Cursor, freshCursor } from '../../../src/shared/fifo/cursor.ts';
import { decideTurn } from '../../../src/shared/fifo/reconcile/decide.ts';

const origin = 'aaaaaaaaaaaa';

/**
 * Decides what to do with a message that has sequence number 4 and was numbered at time `stamp`.
 * Another worker has already started a message 4 that was numbered at time 200.
 */
function decide(stamp: number, known: Partial<Cursor['source']>, cursor: Partial<Cursor> = {}) {
  const source = { origin, epoch: 5, seq: 3, stamp: 100, head: 200, headSeq: 4, ...known };
  const held = { ...freshCursor(5, 1), last: 3, started: 4, runId: 'a', leaseMs: 9, source };
  return decideTurn(
    { record: { ...held, ...cursor }, version: '1' as never, writtenAtMs: 0, nowMs: 0 },
    {
      epoch: 5,
      sequence: 4,
      key: 'k',
      originMs: undefined,
      isTombstone: false,
      source: { origin, stamp, previous: 100 },
    },
    { by: 7 },
  );
}

test.each([
  ['handled', 3],
  ['skipped', 2],
])('a newer message with the running sequence number is set aside, after a %s one', (_, seq) =>
  expect(decide(400, { seq })).toEqual({ kind: 'move', reason: 'restore' }),
);

test('a stamp that an earlier version has left in the cursor is ignored', () =>
  expect(decide(400, { seq: 1, headSeq: 2 })).toMatchObject({ kind: 'wait', reason: 'busy' }));

test.each([
  ['is running', {}],
  ['has lost its lease', { leaseMs: 0 }],
  ['has failed', { runId: '', attempts: 1 }],
])('a rolled-back message does not run once its replacement %s', (_, cursor) =>
  expect(decide(150, {}, cursor)).toMatchObject({
    kind: 'ack',
    letter: { reason: 'sequenceReused' },
  }),
);
