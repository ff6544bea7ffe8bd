import { expect, test } from 'vitest';
import { freshCursor } from '../../../src/shared/fifo/cursor.ts';
import { decideSequence } from '../../../src/shared/fifo/decide.ts';

const origin = 'aaaaaaaaaaaa';

/** Decides on sequence number 4, while another worker runs a message with that number. */
function decide(sourceSeq: number) {
  const source = { origin, epoch: 5, seq: sourceSeq, stamp: 100, head: 200 };
  const record = { ...freshCursor(5, 1), last: 3, started: 4, runId: 'a', leaseMs: 9, source };
  return decideSequence(
    { record, version: '1' as never, writtenAtMs: 0, nowMs: 0 },
    {
      epoch: 5,
      sequence: 4,
      key: 'k',
      originMs: undefined,
      isTombstone: false,
      source: { origin, stamp: 400 },
    },
    { runId: 'b', leaseMs: 9, by: 7 },
    1,
  ).kind;
}

test('a rival of the running message is set aside', () => expect(decide(3)).toBe('aside'));

test('a stamp that an earlier version has left in the cursor makes no rival', () =>
  expect(decide(1)).toBe('busy'));
