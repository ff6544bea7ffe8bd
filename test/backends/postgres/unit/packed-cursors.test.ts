import { expect, test } from 'vitest';
import { packedJsonOf, unpacked } from '../../../../src/shared/backends/postgres/packed-cursors.ts';
import { hash } from '../../../../src/shared/core/message.ts';
import {
  advancedTo,
  type Cursor,
  freshCursor,
  type Recent,
} from '../../../../src/shared/fifo/cursor.ts';

const startMs = 1_800_000_000_000;
const entryOf = (seq: number, more: Partial<Recent> = {}): Recent => ({
  seq,
  key: hash(`key ${seq}`).slice(0, 16),
  originMs: startMs + (seq % 1_000) * 86_400_000,
  ...more,
});
const cursorOf = (count: number, more?: Partial<Recent>, from = 1): Cursor =>
  advancedTo(
    freshCursor(startMs, 1),
    from + count - 1,
    Array.from({ length: count }, (_, n) => entryOf(from + n, more)),
  );
const stored = (cursor: Cursor): Cursor => JSON.parse(packedJsonOf(cursor));

test.each([0, 1, 5, 6, 20, 200])(
  'a cursor after %i messages is read as it was written',
  (count) => {
    for (const more of [{}, { content: '0123456789ab' }, { publishedMs: startMs + 86_400_000 }]) {
      const cursor = cursorOf(count, more);
      expect(unpacked(stored(cursor))).toEqual(cursor);
    }
  },
);

test('the list of a stream with a message a day leaves 650 bytes of 2 kB for the rest of its row', () => {
  const { recent } = stored(cursorOf(200, { content: '0123456789ab' }, 1_000_000_000));
  expect(JSON.stringify(recent).length).toBeLessThan(2_000 - 650);
});

test('a writer that does not unpack sees five ordinary entries, and leaves a list without holes', () => {
  const packed = stored(cursorOf(20));
  expect(packed.recent).toMatchObject([16, 17, 18, 19, 20].map((seq) => entryOf(seq)));
  for (const added of [1, 15, 16]) {
    const more = Array.from({ length: added }, (_, n) => entryOf(21 + n));
    const { recent } = unpacked(advancedTo(packed, 20 + added, more));
    expect(recent.slice(-20)).toEqual(cursorOf(20 + added).recent);
  }
});
