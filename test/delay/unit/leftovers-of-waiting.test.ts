import { expect, test } from 'vitest';
import { ledgerKeyOf } from '../../../src/shared/delay/ledger.ts';
import { leftoversSource } from '../../../src/shared/failures/retries/delay-leftovers.ts';
import { silentLog } from '../../../src/testing/doubles.ts';

const [minuteMs, dayMs] = [60_000, 86_400_000];
const waiting = { v: 1, state: 'pending', generation: 1, dueAtMs: 0, owed: [] };

/** Each entry has a mark and a stored task of generation 1, both due at 0. */
function leftovers(entries: Record<string, object>) {
  const ids = Object.keys(entries);
  const [marks, tasks] = [new Set(ids), new Set(ids)];
  let nowMs = 0;
  const now = () => nowMs;
  const bodyOf = (id: string) => ({
    ...{ v: 1, source: '', key: 'a', instruction: '', hop: 1, dueAtMs: 0, scheduledForMs: 0 },
    message: { data: '', attributes: {} },
    ledger: { id, incarnation: 'i', generation: 1 },
  });
  const idOf = new Map(ids.map((id) => [ledgerKeyOf(id), id]));
  const source = leftoversSource({
    ledger: {
      get: async (key: string) => ({ nowMs, writtenAtMs: 0, record: entries[idOf.get(key) ?? ''] }),
    },
    marks: {
      due: async (_: number, limit: number) =>
        [...marks].slice(0, limit).map((id) => ({ id, entryKey: ledgerKeyOf(id) })),
      remove: async (id: string) => marks.delete(id),
    },
    retries: {
      nowMs: now,
      due: async (_: unknown, limit: number) => [...tasks].slice(0, limit),
      get: async (id: string) => ({
        nowMs,
        record: {
          dueAtMs: 0,
          message: {
            data: Buffer.from(JSON.stringify(bodyOf(id))),
            attributes: '{}',
            payload: null,
          },
        },
      }),
      remove: async (id: string) => tasks.delete(id),
    },
    system: { clock: { nowMs: now, monotonicMs: now, after: () => () => {} } },
    storeTimeoutMs: 1_000,
    log: silentLog,
  } as never);
  return async (atMs: number) => {
    nowMs = atMs;
    await source.runDue();
    return { marks: [...marks], tasks: [...tasks] };
  };
}

test('a mark or stored task stays while 0.7.0 may need it to release its message', async () => {
  const entries = {
    due: waiting,
    later: { ...waiting, dueAtMs: 30 * dayMs },
    moved: { ...waiting, generation: 2 },
  };
  const leftAt = leftovers(entries);
  expect(await leftAt(minuteMs)).toEqual({
    marks: ['due', 'later', 'moved'],
    tasks: ['due', 'later'],
  });
  expect(await leftAt(2 * dayMs)).toEqual({ marks: ['due', 'moved'], tasks: ['due'] });
  entries.due = entries.moved = { ...waiting, state: 'fired' };
  expect(await leftAt(3 * dayMs)).toEqual({ marks: [], tasks: [] });
});

test('those that stay hide no others', async () => {
  const many = Object.fromEntries(Array.from({ length: 250 }, (_, at) => [`due${at}`, waiting]));
  const ids = Object.keys(many);
  const leftAt = leftovers({ ...many, ended: { ...waiting, state: 'cancelled' } });
  expect(await leftAt(minuteMs)).toEqual({ marks: ids, tasks: ids });
});
