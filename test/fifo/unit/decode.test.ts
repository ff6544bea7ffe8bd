import { expect, test } from 'vitest';
import { type Cursor, freshCursor } from '../../../src/shared/fifo/cursor.ts';
import { decodeCursor, decodingCursors } from '../../../src/shared/fifo/decode.ts';
import { memoryFifoStore } from '../../../src/testing/memory.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const cursor = { ...freshCursor(100, 1), last: 2, round: 1 };
const used = { last: 5, skipped: [], epoch: 100, round: 1 };
const rewind = { ...used, undo: { round: 0, started: 5, attempts: 0, blocked: null } };
const decoded = (record: object) =>
  decodeCursor({ record, version: '1', writtenAtMs: 0, nowMs: 0 }, 'c~s').record;

test.each<[string, Partial<Cursor>, Partial<Cursor>]>([
  ['a rewind that no run has used is kept', { rewind }, {}],
  ['a rewind cannot be undone once a run has started', { rewind, started: 3 }, { rewind: used }],
  ['the rewind of another epoch is cleared', { rewind, epoch: 200 }, { rewind: null }],
  ['the rewind of another round is cleared', { rewind, round: 2 }, { rewind: null }],
  [
    'an isolated run without a count has crashed once',
    { phase: { runId: 'r', name: 'isolated' } },
    { phase: { runId: 'r', name: 'isolated', crashes: 1 } },
  ],
  [
    'the error of a passed message stays, so that erase finds it',
    { tried: { seq: 1, sinceMs: 1 } },
    {},
  ],
])('%s', (_, fields, changes) => {
  expect(decoded({ ...cursor, ...fields })).toStrictEqual({ ...cursor, ...fields, ...changes });
});

test('a cursor with only its position gets the other fields', () => {
  expect(decoded({ epoch: 100, last: 2 })).toEqual({ ...freshCursor(100, 1), last: 2 });
});

test.each([
  [{ v: 2 }, 'is of format 2'],
  [{ last: -1 }, 'has last -1'],
  [{ last: '5' }, 'has last 5'],
  [{ epoch: undefined }, 'has epoch undefined'],
  [{ skipped: 'none' }, 'has fields of other forms'],
  [{ blocked: 'yes' }, 'has fields of other forms'],
  [{ recent: {} }, 'has fields of other forms'],
  [{ runId: null }, 'has fields of other forms'],
])('a cursor with %j is refused', (fields, message) => {
  expect(() => decoded({ ...cursor, ...fields })).toThrow(`the cursor c~s ${message}`);
});

test('every read of a custom store is decoded', async () => {
  const inner = memoryFifoStore(manualSystem().clock);
  await inner.put('c~s', { ...cursor, rewind, round: 2 }, 'absent', 'forever');
  const store = decodingCursors({ ...inner, lookUpTo: inner.look });
  const position = { consumer: 'c', stream: 's', epoch: 100, seq: 3 };
  const found = { record: { rewind: null } };
  for (const records of [store, store.beside({ unpark: [] })]) {
    expect(await records.get('c~s')).toMatchObject(found);
    expect(await records.put('c~s', cursor, 'absent', 'forever')).toMatchObject({
      conflict: found,
    });
  }
  expect(await store.look('c~s', position)).toMatchObject({ cursor: found });
  expect(await store.lookUpTo?.('c~s', position, 1)).toMatchObject({ cursor: found });
});
