import { describe, expect, test } from 'vitest';
import {
  type ProblemsReport,
  readProblems,
  thorough,
} from '../../../src/operator/diagnosis/read-problems.ts';
import type { Page } from '../../../src/operator/diagnosis/sources.ts';
import { readDelayed, readDueTimes } from '../../../src/operator/reports/delayed.ts';
import { readOutbox } from '../../../src/operator/reports/outbox.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { hash } from '../../../src/shared/core/message.ts';
import type { QueueState } from '../../../src/shared/core/ports.ts';
import { notingLongRuns } from '../../../src/shared/dedup/long-runs.ts';
import { createTaskChecks } from '../../../src/shared/delay/task-checks.ts';
import { dedupRecord } from '../../support/data/dedup-records.ts';
import { consoleWorlds, minute } from '../../support/setups/emulator-console.ts';
import { draft, upTo } from '../../support/setups/emulator-sequencing.ts';

const { open, time } = await consoleWorlds();
const [hour, day] = [60 * minute, 24 * 60 * minute];
const failing = () => Promise.reject(new TypeError('no such card'));

/** Reads all pages of a list, and calls `between` after each page. */
async function pagesOf<Row>(
  read: (after?: string) => Promise<Page<Row>>,
  between: (page: number) => Promise<unknown>,
): Promise<Row[][]> {
  const pages: Row[][] = [];
  for (let after: string | undefined; pages.length === 0 || after !== undefined;) {
    const { rows, next } = await read(after);
    pages.push([...rows]);
    after = next;
    await between(pages.length);
  }
  return pages;
}

describe('delayed messages', () => {
  test('are paged by due time without repeats or gaps while earlier messages are added', async () => {
    const { delays, read } = open();
    const schedule = (id: string, inMs: number) =>
      delays().schedule({ key: id, data: 's3cret' }, { id, inMs });
    // Many messages are due in the same millisecond.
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
    expect(rows[0]).toMatchObject({
      target: expect.stringContaining('t'),
      generation: 1,
      queue: 'q',
      recurrence: null,
    });
    expect(JSON.stringify(pages)).not.toContain('s3cret');
  });

  test('are filtered by topic before the page limit applies', async () => {
    const { delays, read } = open();
    const schedule = (id: string, target: string, inMs: number) =>
      delays().schedule({ key: id, data: '', target }, { id, inMs });
    await Promise.all(upTo(51).map((n) => schedule(`mail-${n}`, 'mails', minute)));
    await Promise.all([
      schedule('later', 'calls', 2 * day),
      schedule('sooner', 'projects/p/topics/calls', day),
    ]);
    const { rows, isMore } = await read(readDelayed, undefined, 'projects/p/topics/calls');
    expect([rows.map(({ id }) => id), isMore]).toEqual([['sooner', 'later'], false]);
    expect(await read(readDelayed, undefined, 'mails')).toMatchObject({
      rows: { length: 50 },
      isMore: true,
    });
  });

  test('an invalid page token is rejected', async () => {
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
      await expect(readDelayed(sources, after)).rejects.toMatchObject({
        code: 'MALFORMED_MESSAGE',
      });
  });

  test('are counted by due time, in buckets from one minute to over a year', async () => {
    const { delays, read } = open();
    expect((await read(readDueTimes)).bars.map(({ count }) => count)).toEqual(Array(20).fill(0));
    const due = [minute, hour, 30 * day, 400 * day];
    for (const inMs of due)
      await delays().schedule({ key: `${inMs}`, data: '' }, { id: `${inMs}`, inMs });
    await delays().cancel(`${hour}`);
    const { bars } = await read(readDueTimes);
    expect(bars).toHaveLength(20);
    const nowMs = time.nowMs();
    const full = bars.filter(({ count }) => count > 0);
    expect(
      full.map(({ fromMs, untilMs, count }) => [fromMs - nowMs, untilMs - nowMs, count]),
    ).toEqual([
      [minute, 2 * minute, 1],
      [30 * day, 90 * day, 1],
      [365 * day, Number.POSITIVE_INFINITY, 1],
    ]);
    await time.advance(2 * minute);
    expect((await read(readDueTimes)).bars[0]).toMatchObject({ count: 1, untilMs: time.nowMs() });
  });
});

describe('the outbox', () => {
  test('lists unpublished entries, oldest first, without their bodies', async () => {
    const { sequencer, publisher, read } = open();
    publisher.refusal = () => new ToolkitError('SERVICE_UNAVAILABLE', 'down');
    for (const stream of ['b', 'a']) {
      await sequencer().publish(draft(`${stream}1`, { stream, data: Buffer.from('s3cret') }));
      await time.advance(1_000);
    }
    const { rows, next } = await read(readOutbox, 'pending');
    expect(rows.map(({ stream, key, seq }) => [stream, key, seq])).toEqual([
      ['b', 'b1', 1],
      ['a', 'a1', 1],
    ]);
    expect([JSON.stringify(rows).includes('s3cret'), next]).toEqual([false, undefined]);
  });

  test('lists each rejected entry once across pages', async () => {
    const { plant, read } = open();
    const entry = {
      v: 1,
      state: 'dead',
      epoch: 100,
      key: 'k',
      topic: 't',
      attempts: 3,
      nextAttemptAt: null,
      message: { data: Buffer.from('x'), attributes: {} },
    };
    await plant(
      upTo(120).map((seq) => [`ptk-outbox/x${seq}`, { ...entry, stream: `@${seq % 3}.0`, seq }]),
    );
    const pages = await pagesOf(
      (after) => read(readOutbox, 'dead', after),
      (page) => plant([[`ptk-outbox/later${page}`, { ...entry, stream: '@0.0', seq: 0 }]]),
    );
    expect(pages.map(({ length }) => length)).toEqual([50, 50, 20]);
    expect(new Set(pages.flat().map(({ seq }) => seq)).size).toBe(120);
    expect(pages[0]?.[0]).toMatchObject({ state: 'dead', attempts: 3 });
    expect(pages[0]?.[0]?.nextAttemptAtMs).toBeUndefined();
  });
});

describe('problems', () => {
  const causesIn = ({ groups }: ProblemsReport) =>
    groups.map(
      ({ cause, problems, isMore }) =>
        `${cause}: ${problems.map(({ stream, queue, key }) => stream ?? queue ?? key).join(' ')}${isMore ? ' and more' : ''}`,
    );

  test('a healthy database reports no problems within 16 reads', async () => {
    const { sequencer, consumer, delays, read } = open();
    const { publish, flush } = sequencer();
    const keys = upTo(20).map(String);
    for (const key of keys) await publish(draft(key, { stream: `s${Number(key) % 10}` }));
    await flush();
    await consumer('billing').deliver(...keys);
    await delays().schedule({ key: 'k', data: '' }, { id: 'k', inMs: hour });
    const answer = await read(readProblems);
    expect(answer).toMatchObject({
      groups: [],
      notChecked: [{ what: 'queues of delayed messages' }],
    });
    expect(answer.reads).toBeLessThanOrEqual(16);
  });

  test('only the blocked stream among 10 is reported, with its sequence number and error', async () => {
    const { sequencer, consumer, commands, read } = open();
    const { publish, flush } = sequencer();
    const streams = upTo(10).map((n) => `s${n}`);
    const keys = streams.flatMap((stream) => upTo(5).map((seq) => `${stream}-${seq}`));
    for (const key of keys) await publish(draft(key, { stream: key.split('-')[0] ?? '' }));
    await flush();
    const { deliver } = consumer(
      'billing',
      ({ attributes }) => (attributes['ptk-key'] === 's7-4' ? failing() : Promise.resolve()),
      {
        options: { maxAttempts: 3 },
      },
    );
    await deliver(...keys, 's7-4', 's7-4');
    const failure = {
      name: 'TypeError',
      code: '',
      place: expect.stringContaining('lists.release.test.ts:'),
    };
    const diagnosis = {
      cause: 'attempts-exhausted',
      sequence: 4,
      attempts: 3,
      sinceMs: time.nowMs(),
      failure,
    };
    const groups = [
      { problems: [{ consumer: 'billing', stream: 's7', key: 's7-4', diagnosis }], isMore: false },
    ];
    expect(await read(readProblems)).toMatchObject({ groups, notChecked: [] });
    await commands('billing').resume('s7');
    expect((await read(readProblems)).groups).toEqual([]);
    await time.advance(hour);
    expect(causesIn(await read(readProblems))).toEqual(['not-swept: s7']);
  });

  test('the longest-blocked streams are listed first, and truncation is reported', async () => {
    const { plant, read } = open();
    const cursor = (n: number) => ({
      v: 1,
      epoch: 1,
      last: 0,
      blocked: { seq: 1, reason: 'attempts', since: new Date(time.nowMs() - n * minute) },
    });
    await plant(upTo(12).map((n) => [`ptk-cursors/billing~s${n}`, cursor(n)]));
    expect(causesIn(await read(readProblems))).toEqual([
      'attempts-exhausted: s12 s11 s10 s9 s8 s7 s6 s5 s4 s3 and more',
    ]);
    expect((await read(readProblems, thorough)).groups).toMatchObject([
      { problems: { length: 12 }, isMore: false },
    ]);
  });

  test('more waiting streams than a page may read are reported as not checked', async () => {
    const { sequencer, consumer, read } = open();
    const { publish, flush } = sequencer();
    await Promise.all(
      upTo(30).flatMap((n) =>
        ['a', 'b'].map((key) => publish(draft(`${key}${n}`, { stream: `s${n}` }))),
      ),
    );
    await flush();
    await consumer('billing', undefined, { options: { holdMs: 0 } }).deliver(
      ...upTo(30).map((n) => `b${n}`),
    );
    const page = await read(readProblems);
    expect(page).toMatchObject({
      groups: [],
      notChecked: [{ what: 'more streams with parked or failing messages' }],
    });
    expect(page.reads).toBeLessThanOrEqual(150);
    expect(await read(readProblems, thorough)).toMatchObject({ groups: [], notChecked: [] });
  });

  test('a handler is reported once its process has died or after running for 10 minutes', async () => {
    const { sources, read } = open();
    const store = notingLongRuns(sources.store.records, time, 'web-1');
    const run = (key: string, forMs: number) =>
      store.put(
        `billing~${hash(key)}`,
        dedupRecord({ key, attempts: 1, leaseMs: minute, firstSeenAtMs: time.nowMs() - forMs }),
        'absent',
        'forever',
      );
    await run('dead', minute / 2);
    await time.advance(5 * minute);
    await Promise.all([run('hung', 11 * minute), run('long', 9 * minute), run('short', 0)]);
    const answer = await read(readProblems);
    expect(causesIn(answer)).toEqual(['handler-hung: hung', 'process-died: dead']);
    expect(answer.groups[0]?.problems[0]?.diagnosis).toMatchObject({
      action: 'restart',
      process: 'web-1',
    });
  });

  test('a message without a task that is less than a minute old is reported as not checked', async () => {
    const { delays, sources } = open();
    await delays().schedule({ key: 'new', data: '' }, { id: 'new', inMs: day });
    const problems = (hasTasks: boolean) => {
      const tasks = createTaskChecks(sources.store.delays, async () => hasTasks);
      return readProblems({
        ...sources,
        queues: { names: [], stateOf: async () => 'running', tasks },
      });
    };
    expect(await problems(true)).toMatchObject({ groups: [], notChecked: [] });
    expect(await problems(false)).toMatchObject({
      groups: [],
      notChecked: [{ what: 'tasks of new delayed messages' }],
    });
  });

  test('an overdue message is blamed on its queue, its task or the release, and a queue that cannot be read is reported', async () => {
    const { delays, sources } = open();
    await delays().schedule({ key: 'due', data: '' }, { id: 'due', inMs: minute });
    await delays().schedule({ key: 'later', data: '' }, { id: 'later', inMs: 40 * day });
    await time.advance(10 * minute);
    const problems = (stateOf: () => Promise<QueueState>, hasTasks = true) =>
      readProblems({
        ...sources,
        queues: {
          names: [],
          stateOf,
          tasks: createTaskChecks(sources.store.delays, async () => hasTasks),
        },
      });
    expect(causesIn(await problems(async () => 'running'))).toEqual(['overdue: due']);
    expect(causesIn(await problems(async () => 'paused'))).toEqual(['queue-stopped: q']);
    expect(causesIn(await problems(async () => 'running', false))).toEqual([
      'queue-purged: due later',
    ]);
    const denied = await problems(() =>
      Promise.reject(new ToolkitError('SERVICE_UNAVAILABLE', 'denied')),
    );
    expect([causesIn(denied), denied.notChecked]).toEqual([
      ['overdue: due'],
      [{ what: 'queue q', why: 'denied' }],
    ]);
  });
});
