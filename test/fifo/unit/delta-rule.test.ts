import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { freshCursor } from '../../../src/shared/fifo/cursor.ts';
import { decideByDelta, waitBecause } from '../../../src/shared/fifo/decide.ts';
import { continuesRun } from '../../../src/shared/fifo/reconcile/decide.ts';

const blocked = { seq: 6, reason: 'attempts', sinceMs: 0 } as const;
const held = { runId: 'other', leaseMs: 500 };
const cursor = { ...freshCursor(1, 1), last: 5 };

test.each([
  ['a completed message is acked', 5, {}, { kind: 'ack' }],
  ['a completed message is acked in a blocked stream', 5, { blocked }, { kind: 'ack' }],
  ['the next message is processed', 6, {}, { kind: 'process' }],
  ['a later message is early', 8, {}, { kind: 'wait', reason: 'early', delta: 3 }],
  ['a lease keeps the next message back', 6, { ...held, by: 4 }, waitBecause('busy', 400)],
  ['the copy of a guard waits for its run', 6, { ...held, by: 6 }, waitBecause('copyOfGuard', 400)],
  [
    'an expired lease frees the stream',
    6,
    { ...held, leaseMs: 100, attempts: 1 },
    { kind: 'process' },
  ],
  [
    'a stored delay keeps the next message back',
    6,
    { attempts: 2, wait: { seq: 6, forMs: 300, untilMs: 0 } },
    waitBecause('retry', 200),
  ],
  ['a block keeps the next message back', 6, { blocked }, waitBecause('blocked')],
  [
    'a diverted stream continues',
    6,
    { blocked: { ...blocked, lane: 'slow' } },
    { kind: 'process' },
  ],
])('%s', (_, sequence, changes, expected) => {
  const current = { record: { ...cursor, ...changes }, writtenAtMs: 0, nowMs: 100 };
  const rules = { by: sequence };
  expect(decideByDelta(current, sequence, rules)).toMatchObject(expected);
});

test('the later messages of a run pass the delta rule', () => {
  const at = (sequence: number) => ({
    epoch: 1,
    sequence,
    key: '',
    originMs: 0,
    isTombstone: false,
  });
  const continues = (sequence: number) => continuesRun({ ...cursor, ...held }, at(6), at(sequence));
  expect([6, 7, 8].map(continues)).toEqual([false, true, false]);
});

test('the file of the delta rule knows no rare case', () => {
  expect(readFileSync('src/shared/fifo/decide.ts', 'utf8')).not.toMatch(/restor|replay|origin/i);
});
