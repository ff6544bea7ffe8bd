import { expect, test } from 'vitest';
import { ledgerKeyOf } from '../../../src/shared/delay/ledger.ts';
import { leftoversSource } from '../../../src/shared/failures/retries/delay-leftovers.ts';
import { silentLog } from '../../../src/testing/doubles.ts';

const minuteMs = 60_000;
const owing = (target: string) => ({
  record: {
    v: 1,
    owed: [
      { target, key: 'a', reason: 'cancelled', seqRef: { stream: 's', epoch: 1, sequence: 1 } },
    ],
  },
});
const taskOf = (id: string) => ({
  v: 1,
  source: '',
  key: 'a',
  instruction: '',
  hop: 1,
  dueAtMs: 0,
  scheduledForMs: 0,
  message: { data: '', attributes: {} },
  ledger: { id, incarnation: 'i', generation: 1 },
});

/** Marks and stored tasks by their due times. Each has a cancelled entry, whose id is also its topic. */
function leftovers(marks: Map<string, number>, tasks: Map<string, number>) {
  const state = { nowMs: 0, queries: 0, published: [] as string[] };
  const entries = new Map([...marks, ...tasks].map(([id]) => [ledgerKeyOf(id), owing(id)]));
  const dueBy = (all: Map<string, number>, atMs: number, limit: number) => {
    state.queries += 1;
    return [...all].flatMap(([id, dueAtMs]) => (dueAtMs <= atMs ? id : [])).slice(0, limit);
  };
  const now = () => state.nowMs;
  const source = leftoversSource({
    ledger: { get: async (key: string) => entries.get(key) },
    marks: {
      due: async (atMs: number, limit: number) =>
        dueBy(marks, atMs, limit).map((id) => ({ id, entryKey: ledgerKeyOf(id) })),
      remove: async (id: string) => marks.delete(id),
    },
    retries: {
      nowMs: now,
      due: async (_: unknown, limit: number) => dueBy(tasks, now(), limit),
      get: async (id: string) => ({
        nowMs: now(),
        record: {
          dueAtMs: tasks.get(id),
          message: {
            data: Buffer.from(JSON.stringify(taskOf(id))),
            attributes: '{}',
            payload: null,
          },
        },
      }),
      remove: async (id: string) => tasks.delete(id),
    },
    publisher: {
      async publish(topic: string) {
        if (topic.startsWith('denied')) throw Object.assign(new Error('denied'), { code: 7 });
        return [String(state.published.push(topic))];
      },
    },
    system: { clock: { nowMs: now, monotonicMs: now, after: () => () => {} } },
    storeTimeoutMs: 1_000,
    log: silentLog,
  } as never);
  const passAt = async (atMs: number) => {
    state.nowMs = atMs;
    await source.runDue();
  };
  return { state, passAt };
}

test('an overdue mark or stored task is deleted once its tombstones are published', async () => {
  const many = Array.from({ length: 250 }, (_, index) => [`mark${index}`, 0] as const);
  const marks = new Map<string, number>([['denied', 0], ...many, ['recent mark', minuteMs]]);
  const tasks = new Map([
    ['task', 0],
    ['recent task', minuteMs],
    ['later task', 9 * minuteMs],
  ]);
  const { state, passAt } = leftovers(marks, tasks);
  await passAt(minuteMs);
  expect([...marks.keys(), ...tasks.keys()]).toEqual([
    'denied',
    'recent mark',
    'recent task',
    'later task',
  ]);
  expect(state.published).toHaveLength(251);
  await passAt(2 * minuteMs);
  expect([...marks.keys(), ...tasks.keys()]).toEqual(['denied', 'later task']);
});

test('a database without any costs two queries an hour', async () => {
  const { state, passAt } = leftovers(new Map(), new Map());
  for (let minute = 0; minute < 120; minute++) await passAt(minute * minuteMs);
  expect(state.queries).toBe(4);
});
