import { describe, expect, test } from 'vitest';
import { readDelayed, readDueTimes } from '../../src/console/reads/delayed.ts';
import { readNow } from '../../src/console/reads/now.ts';
import { readOnce } from '../../src/console/reads/once.ts';
import { readOutbox } from '../../src/console/reads/outbox.ts';
import type { Page } from '../../src/console/reads/sources.ts';
import { ToolkitError } from '../../src/shared/core/errors.ts';
import { notingLongRuns } from '../../src/shared/dedup/long-runs.ts';
import { dedupRecord } from '../support/dedup-records.ts';
import { consoleWorlds, minute } from '../support/emulator-console.ts';
import { draft, upTo } from '../support/emulator-sequencing.ts';

const { open, time } = await consoleWorlds();
const [hour, day] = [60 * minute, 24 * 60 * minute];
const failing = () => Promise.reject(new TypeError('no such card'));

/** All pages of a list; something happens between each two. */
async function pagesOf<Row>(read: (after?: string) => Promise<Page<Row>>, between: (page: number) => Promise<unknown>): Promise<Row[][]> {
  const pages: Row[][] = [];
  for (let after: string | undefined; pages.length === 0 || after !== undefined; ) {
    const { rows, next } = await read(after);
    pages.push([...rows]);
    after = next;
    await between(pages.length);
  }
  return pages;
}

describe('delayed messages', () => {
  test('120 of them are 50, 50 and 20 in order of time, none twice or left out, while 10 earlier ones are added between two pages', async () => {
    const { delays, read } = open();
    const schedule = (id: string, inMs: number) => delays().schedule({ key: id, data: 's3cret' }, { id, inMs });
    // Many are due in the same ms.
    await Promise.all(upTo(120).map((n) => schedule(`d${n}`, hour + Math.floor(n / 40) * minute)));
    const pages = await pagesOf(
      (after) => read(readDelayed, after),
      (page) => Promise.all(upTo(10).map((n) => schedule(`earlier ${page}-${n}`, minute))),
    );
    expect(pages.map(({ length }) => length)).toEqual([50, 50, 20]);
    const rows = pages.flat();
    expect(new Set(rows.map(({ id }) => id))).toEqual(new Set(upTo(120).map((n) => `d${n}`)));
    const due = rows.map(({ dueAtMs }) => dueAtMs);
    expect(due).toEqual(due.toSorted((one, other) => one - other));
    expect(rows[0]).toMatchObject({ target: expect.stringContaining('t'), generation: 1, queue: 'q', recurrence: null });
    expect(JSON.stringify(pages)).not.toContain('s3cret');
  });

  test('a page that nobody has told is refused', async () => {
    const { sources } = open();
    for (const after of [
      '',
      'x',
      '[]',
      '[1]',
      '[["1.0"],""]',
      '[["1.0"],"a/b"]',
      '[{},"a"]',
      '[["x"],"a"]',
      '[["1.0"],"a","b"]',
      '[["1.0"],["1.0"]]',
    ])
      await expect(readDelayed(sources, after)).rejects.toMatchObject({ code: 'MALFORMED_MESSAGE' });
  });

  test('are shown by when they are due: today by the minute, next year by the month', async () => {
    const { delays, read } = open();
    expect((await read(readDueTimes)).bars.map(({ count }) => count)).toEqual(Array(20).fill(0));
    const due = [minute, hour, 30 * day, 400 * day];
    for (const inMs of due) await delays().schedule({ key: `${inMs}`, data: '' }, { id: `${inMs}`, inMs });
    await delays().cancel(`${hour}`);
    const { bars } = await read(readDueTimes);
    expect(bars).toHaveLength(20);
    const nowMs = time.nowMs();
    const full = bars.filter(({ count }) => count > 0);
    expect(full.map(({ fromMs, untilMs, count }) => [fromMs - nowMs, untilMs - nowMs, count])).toEqual([
      [minute, 2 * minute, 1],
      [30 * day, 90 * day, 1],
      [365 * day, Number.POSITIVE_INFINITY, 1],
    ]);
    await time.advance(2 * minute);
    expect((await read(readDueTimes)).bars[0]).toMatchObject({ count: 1, untilMs: time.nowMs() });
  });
});

describe('the outbox', () => {
  test('has what no relay has published a minute after it might, the longest due first', async () => {
    const { sequencer, publisher, read } = open();
    publisher.refusal = () => new ToolkitError('SERVICE_UNAVAILABLE', 'down');
    for (const stream of ['b', 'a']) {
      await sequencer().publish(draft(`${stream}1`, { stream, data: Buffer.from('s3cret') }));
      await time.advance(1_000);
    }
    expect((await read(readOutbox)).rows).toEqual([]);
    await time.advance(2 * minute);
    const { rows, next } = await read(readOutbox, 'overdue');
    expect(rows.map(({ stream, key, seq }) => [stream, key, seq])).toEqual([
      ['b', 'b1', 1],
      ['a', 'a1', 1],
    ]);
    expect([JSON.stringify(rows).includes('s3cret'), next]).toEqual([false, undefined]);
  });

  test('has what its topic refused, each once over all pages', async () => {
    const { plant, read } = open();
    const entry = { v: 1, state: 'dead', epoch: 100, key: 'k', topic: 't', attempts: 3, nextAttemptAt: null };
    await plant(upTo(120).map((seq) => [`ptk-outbox/x${seq}`, { ...entry, stream: `@${seq % 3}.0`, seq }]));
    const pages = await pagesOf(
      (after) => read(readOutbox, 'dead', after),
      (page) => plant([[`ptk-outbox/later${page}`, { ...entry, stream: '@0.0', seq: 0 }]]),
    );
    expect(pages.map(({ length }) => length)).toEqual([50, 50, 20]);
    expect(new Set(pages.flat().map(({ seq }) => seq)).size).toBe(120);
    expect(pages[0]?.[0]).toMatchObject({ stream: '@0.0', seq: 3, attempts: 3 });
    expect(pages[0]?.[0]?.nextAttemptAtMs).toBeUndefined();
  });
});

describe('now', () => {
  test('nothing needs anybody, and few documents tell it', async () => {
    const { sequencer, consumer, delays, read } = open();
    const { publish, flush } = sequencer();
    const keys = upTo(20).map(String);
    for (const key of keys) await publish(draft(key, { stream: `s${Number(key) % 10}` }));
    await flush();
    await consumer('billing').deliver(...keys);
    await delays().schedule({ key: 'k', data: '' }, { id: 'k', inMs: hour });
    const nothing = { rows: [], isMore: false };
    const answer = await read(readNow);
    expect(answer).toMatchObject({ stopped: nothing, waiting: nothing, unpublished: nothing, dead: nothing, overdue: nothing });
    expect(answer).toMatchObject({ unswept: [], queues: [], lateness: undefined });
    expect(answer.reads).toBeLessThanOrEqual(10);
  });

  test('of 10 streams the one is named that failed 3 times at number 4, with the reason', async () => {
    const { sequencer, consumer, commands, read } = open();
    const { publish, flush } = sequencer();
    const streams = upTo(10).map((n) => `s${n}`);
    const keys = streams.flatMap((stream) => upTo(5).map((seq) => `${stream}-${seq}`));
    for (const key of keys) await publish(draft(key, { stream: key.split('-')[0] ?? '' }));
    await flush();
    const { deliver } = consumer('billing', ({ attributes }) => (attributes['ptk-key'] === 's7-4' ? failing() : Promise.resolve()), {
      options: { maxAttempts: 3 },
    });
    await deliver(...keys, 's7-4', 's7-4');
    const failure = { name: 'TypeError', code: '', place: expect.stringContaining('console-lists.test.ts:') };
    const named = { consumer: 'billing', stream: 's7', seq: 4, reason: 'attempts', sinceMs: time.nowMs(), failure };
    expect((await read(readNow)).stopped).toEqual({ rows: [named], isMore: false });
    await time.advance(hour);
    expect(await read(readNow)).toMatchObject({ stopped: { rows: [named] }, waiting: { rows: [] }, unswept: ['billing'] });
    await commands('billing').resume('s7');
    expect((await read(readNow)).stopped.rows).toEqual([]);
  });

  test('who has waited longest comes first, and beyond 25 there are more', async () => {
    const { plant, read } = open();
    const cursor = (n: number) => ({ v: 1, blocked: { seq: 100 - n, reason: 'attempts', since: new Date(time.nowMs() - n * minute) } });
    await plant(upTo(30).map((n) => [`ptk-cursors/billing~s${n}`, cursor(n)]));
    const { stopped } = await read(readNow);
    expect(stopped.rows.map(({ stream }) => stream)).toEqual(upTo(25).map((n) => `s${31 - n}`));
    expect(stopped.isMore).toBe(true);
  });

  test('runs do not end whose process has died, or works on for more than 10 minutes', async () => {
    const { sources, read } = open();
    const store = notingLongRuns(sources.store.records, time, 'host pid 7');
    const run = async (key: string, forMs: number) => {
      const sinceMs = time.nowMs() - forMs;
      await store.put(`billing~${key}`, dedupRecord({ key, leaseMs: minute, firstSeenAtMs: sinceMs }), 'absent', 'forever');
      return { consumer: 'billing', key, stream: undefined, attempts: 2, sinceMs };
    };
    const dead = { ...(await run('dead', minute / 2)), leftAtMs: time.nowMs() + minute };
    await time.advance(5 * minute);
    const hung = { ...(await run('hung', 11 * minute)), leftAtMs: undefined };
    for (const [key, forMs] of [
      ['long', 9 * minute],
      ['short', 0],
    ] as const)
      await run(key, forMs);
    expect((await read(readNow)).hung).toEqual({ rows: [dead, hung], isMore: false });
    expect((await read(readOnce)).hung).toEqual({ rows: [dead, hung], isMore: false });
  });

  test('a stream that waits for a number, a message that is overdue, queues, and how late messages were', async () => {
    const { sequencer, consumer, delays, sources } = open();
    const { publish, flush } = sequencer();
    for (const key of ['a', 'b']) await publish(draft(key));
    await flush();
    await consumer('billing').deliver('b');
    await delays().schedule({ key: 'k', data: '' }, { id: 'call-17', inMs: minute });
    await sources.store.lateness.put({ counter: 'c', hourAtMs: Math.floor(time.nowMs() / hour) * hour, counts: { 20: 99, 500: 1 } });
    await time.advance(10 * minute);
    const queues = { names: ['q1', 'q2'], stateOf: async (queue: string) => (queue === 'q1' ? 'running' : 'paused') } as const;
    expect(await readNow({ ...sources, queues })).toMatchObject({
      waiting: { rows: [{ consumer: 'billing', stream: 's', seq: 2, reason: 'early' }] },
      overdue: { rows: [{ id: 'call-17' }] },
      unswept: ['billing'],
      queues: [
        { queue: 'q1', state: 'running' },
        { queue: 'q2', state: 'paused' },
      ],
      lateness: { count: 100, p50Ms: 20, p99Ms: 20, highestMs: 500 },
    });
  });
});
