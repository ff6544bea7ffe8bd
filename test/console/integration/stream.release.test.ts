import { describe, expect, test } from 'vitest';
import { readStream } from '../../../src/operator/diagnosis/read-stream.ts';
import type { StreamRow } from '../../../src/operator/reports/decide-streams.ts';
import { readStreams, readWaiting } from '../../../src/operator/reports/streams.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { attribute } from '../../../src/shared/core/message.ts';
import { freshCursor } from '../../../src/shared/fifo/cursor.ts';
import { consoleWorlds, minute } from '../../support/setups/emulator-console.ts';
import { draft, upTo } from '../../support/setups/emulator-sequencing.ts';

const { open, time } = await consoleWorlds();
const failing = () => Promise.reject(new TypeError('no such card'));

/**
 * Numbers messages 1 to 12 of stream `s`, each with its number as its key. The numbers in
 * `unpublished` never reach the topic.
 */
async function numbered(...unpublished: readonly number[]) {
  const world = open();
  const isRefused = (seq: string | undefined) => unpublished.includes(Number(seq));
  world.publisher.refusal = (_, messages) =>
    messages.some(({ attributes }) => isRefused(attributes[attribute.sequence]))
      ? new ToolkitError('SERVICE_UNAVAILABLE', 'down')
      : undefined;
  for (const seq of upTo(12)) {
    const { publish, flush } = world.sequencer();
    await publish(draft(`${seq}`));
    await flush();
  }
  return world;
}

const states = async (
  answer: Promise<{ readonly squares: readonly { readonly state: string }[] }>,
) => (await answer).squares.map(({ state }) => state);

describe('the diagnosis of a stream', () => {
  test('an unpublished message is shown as missing, and the relay is offered once it is due', async () => {
    const { consumer, read, relay, publisher } = await numbered(7);
    const { deliver } = consumer('billing');
    await deliver('1', '2', '3', '4', '5', '6', '8', '9', '10', '11', '12');
    const early = await read(readStream, 'billing', 's');
    expect(early).toMatchObject({
      numbering: { next: 13, topic: 't' },
      position: { last: 6, start: 1, round: 0 },
      diagnosis: { cause: 'unpublished', sequence: 7, level: 'waiting' },
      parked: { count: 5, isMore: false },
    });
    expect(early.squares.map(({ seq, state }) => `${seq} ${state}`)).toEqual([
      ...upTo(6).map((seq) => `${seq} done`),
      '7 missing',
      ...[8, 9, 10, 11, 12].map((seq) => `${seq} parked`),
    ]);
    expect(early.squares[7]).toMatchObject({
      reason: 'early',
      key: '8',
      messageId: 'm7',
      body: expect.stringMatching(/^ptk-parked\//),
    });

    await time.advance(minute);
    expect((await read(readStream, 'billing', 's')).diagnosis.action).toBe('relay');
    publisher.refusal = () => undefined;
    await relay()();
    await deliver('7');
    expect(await read(readStream, 'billing', 's')).toMatchObject({
      diagnosis: { cause: 'done' },
      position: { last: 12 },
      parked: { count: 0 },
    });
  });

  test('a message with no attempts left shows its error, and offers retry and skip', async () => {
    const { consumer, commands, read } = await numbered();
    await consumer('billing', failing, { options: { maxAttempts: 1 } }).deliver('1', '2');
    const stopped = await read(readStream, 'billing', 's');
    expect(stopped).toMatchObject({
      diagnosis: {
        cause: 'attempts-exhausted',
        action: 'retry',
        otherActions: ['skip'],
        sequence: 1,
        attempts: 1,
        sinceMs: time.nowMs(),
        failure: {
          name: 'TypeError',
          code: '',
          place: expect.stringMatching(/^integration\/stream\.release\.test\.ts:\d+$/),
        },
      },
    });
    await commands('billing').resume('s');
    expect((await read(readStream, 'billing', 's')).diagnosis).toMatchObject({
      cause: 'parked',
      sequence: 1,
    });
    await commands('billing').skip('s', 1);
    expect((await states(read(readStream, 'billing', 's'))).slice(0, 3)).toEqual([
      'skipped',
      'parked',
      'missing',
    ]);
  });

  test('a retried message shows its error without a dedup record, and is not reported as hung', async () => {
    const { consumer, read, change } = await numbered();
    const isRunning = Promise.withResolvers<void>();
    const mayEnd = Promise.withResolvers<void>();
    await consumer('billing', failing).deliver('1');
    await change('ptk-dedup', { v: 2 });
    const failure = { name: 'TypeError' };
    expect((await read(readStream, 'billing', 's')).diagnosis).toMatchObject({
      cause: 'handler-failed',
      attempts: 1,
      failure,
    });
    await change('ptk-dedup', { v: 1 });
    await time.advance(10 * minute);
    const delivered = consumer('billing', () => {
      isRunning.resolve();
      return mayEnd.promise;
    }).deliver('1');
    await isRunning.promise;
    expect((await read(readStream, 'billing', 's')).diagnosis).toMatchObject({
      cause: 'running',
      attempts: 2,
      sinceMs: time.nowMs(),
    });
    mayEnd.resolve();
    await delivered;
  });

  test('a delayed message shows its due time and id, and offers an early release', async () => {
    const { sequencer, consumer, delays, publisher, read } = open();
    const { publish, flush } = sequencer();
    for (const key of ['a', 'b']) await publish(draft(key));
    await flush();
    const [first] = publisher.published;
    // Schedules the message as the delay function does when a message has a due time.
    await delays().schedule(
      { key: 'a', data: 'a', attributes: first?.message.attributes ?? {} },
      { id: 'call-17', inMs: minute },
    );
    await consumer('billing').deliver('b');
    expect(await read(readStream, 'billing', 's')).toMatchObject({
      diagnosis: {
        cause: 'not-due',
        sequence: 1,
        dueAtMs: time.nowMs() + minute,
        delay: { id: 'call-17' },
        otherActions: ['release'],
      },
    });
  });

  test.each([
    [attribute.deliverAt, () => new Date(time.nowMs() + 60 * minute).toISOString()],
    [attribute.delayMs, () => String(60 * minute)],
  ])(
    'skip is not offered for a message that the delay function holds by %s, without an id',
    async (name, delay) => {
      const { sequencer, consumer, read } = open();
      const { publish, flush } = sequencer();
      const dueAtMs = time.nowMs() + 60 * minute;
      await publish(draft('a', { attributes: { [name]: delay() } }));
      await publish(draft('b'));
      await flush();
      const { deliver, sweep } = consumer('billing', undefined, {
        options: { sweepAfterMs: 60 * minute },
      });
      await deliver('b');
      await time.advance(30 * minute);
      expect((await read(readStream, 'billing', 's')).diagnosis).toMatchObject({
        cause: 'not-due',
        dueAtMs,
      });
      await time.advance(31 * minute);
      await sweep('s');
      expect((await read(readStream, 'billing', 's')).diagnosis).toMatchObject({
        cause: 'undelivered',
      });
    },
  );

  test('skip is not offered for a message that was rescheduled, and has outlived its outbox entry', async () => {
    const { sequencer, consumer, delays, publisher, read, change } = open();
    const day = 1_440 * minute;
    const { publish, flush } = sequencer();
    await publish(draft('a'));
    await flush();
    await delays().schedule(
      { key: 'a', data: 'a', attributes: publisher.published[0]?.message.attributes ?? {} },
      { id: 'a', inMs: 20 * day },
    );
    const expire = () => change('ptk-outbox', { epoch: 1 });
    await expire();
    await time.advance(9 * day);
    await publish(draft('b'));
    await flush();
    await consumer('billing', undefined, { options: { sweepAfterMs: 60 * minute } }).deliver('b');
    await time.advance(20 * minute);
    const diagnosis = async () => (await read(readStream, 'billing', 's')).diagnosis;
    expect(await diagnosis()).toMatchObject({ cause: 'not-due', delay: { id: 'a' } });

    await change('ptk-delays', { state: 'fired', messageId: 'm' });
    expect(await diagnosis()).toMatchObject({
      level: 'problem',
      advice: expect.stringContaining('delay list'),
    });
    expect(await diagnosis()).not.toHaveProperty('action');
    // Removes the outbox entries, because a stored stream may have numbers without entries.
    await expire();
    expect(await diagnosis()).toMatchObject({ cause: 'never-published', action: 'skip' });
  });

  test('a stream is not listed as blocked until its delayed message is overdue', async () => {
    const { sequencer, consumer, commands, delays, publisher } = open();
    const { publish, flush } = sequencer();
    for (const key of ['a', 'b']) await publish(draft(key));
    await flush();
    await delays().schedule(
      { key: 'a', data: 'a', attributes: publisher.published[0]?.message.attributes ?? {} },
      { id: 'a', inMs: 30 * minute },
    );
    await consumer('billing').deliver('b');
    await time.advance(30 * minute);
    expect(await commands('billing').blocked()).toEqual([]);
    await time.advance(minute);
    expect(await commands('billing').blocked()).toMatchObject([
      { stream: 's', diagnosis: { cause: 'overdue' } },
    ]);
  });

  test('a missing first message can be skipped once, and becomes a dead letter if it still arrives', async () => {
    const { consumer, commands } = await numbered();
    const { deliver } = consumer('billing');
    await deliver('3');
    expect(await commands('billing').skip('s', 2)).toMatchObject({ kind: 'refused' });
    expect(await commands('billing').skip('s', 1)).toMatchObject({
      kind: 'done',
      status: { last: 1, diagnosis: { sequence: 2 } },
    });
    await deliver('2');
    expect(await commands('billing').skip('s', 1)).toMatchObject({ kind: 'refused' });
    expect(await deliver('1')).toEqual(['deadLetter skipped']);
    expect(await commands('billing').status('s')).toMatchObject({ last: 3, parked: 0 });
  });

  test('reads at most 65 documents with 119 messages parked', async () => {
    const { sequencer, consumer, read } = open();
    const { publish, flush } = sequencer();
    const keys = upTo(120).map(String);
    await Promise.all(keys.map((key) => publish(draft(key))));
    await flush();
    await consumer('billing').deliver(...keys.slice(1));
    const answer = await read(readStream, 'billing', 's');
    expect(answer).toMatchObject({
      parked: { count: 119 },
      diagnosis: { cause: 'undelivered', sequence: 1 },
    });
    expect(answer.squares).toHaveLength(50);
    expect(answer.reads).toBeLessThanOrEqual(65);
  });

  test('an unknown stream or consumer is reported as unknown, and an invalid name is rejected', async () => {
    const { consumer, read, sources } = await numbered();
    await consumer('billing').deliver('1');
    expect(await read(readStream, 'billing', 'never')).toMatchObject({
      numbering: undefined,
      position: undefined,
      diagnosis: { cause: 'unknown' },
      squares: [],
    });
    expect(await read(readStream, 'never', 's')).toMatchObject({
      numbering: { next: 13 },
      position: undefined,
      diagnosis: { cause: 'unknown' },
    });
    for (const name of ['', '\ud800'])
      await expect(readStream(sources, 'billing', name)).rejects.toMatchObject({
        code: 'MALFORMED_MESSAGE',
      });
  });

  test('a cursor in a newer format fails with RECORD_UNREADABLE', async () => {
    const { change, consumer, sources } = await numbered();
    await consumer('billing').deliver('1');
    await change('ptk-cursors', { v: 2 });
    await expect(readStream(sources, 'billing', 's')).rejects.toMatchObject({
      code: 'RECORD_UNREADABLE',
    });
  });
});

describe('streams by name', () => {
  test('120 streams are paged without repeats or gaps while other streams are added', async () => {
    const { plant, read } = open();
    const counters = (names: readonly string[]) =>
      plant(
        names.map((name) => [
          `ptk-streams/${name}`,
          { v: 1, next: 2, epoch: 100, rev: 1, topic: 't' },
        ]),
      );
    await counters(upTo(120).map((n) => `b${1_000 + n}`));
    const pages: string[][] = [];
    for (let after: string | undefined; pages.length === 0 || after !== undefined;) {
      const page = await read(readStreams, '', after);
      pages.push(page.rows.map(({ stream }) => stream));
      after = page.next;
      await counters(upTo(10).map((n) => `a${pages.length}${n}`));
    }
    expect(pages.map(({ length }) => length)).toEqual([50, 50, 20]);
    expect(new Set(pages.flat()).size).toBe(120);
  });

  test('streams of other databases are listed from their cursors, once and in order', async () => {
    const { plant, read } = open();
    const names = upTo(120).map((n) => `s${1_000 + n}`);
    const every = (nth: number) => names.filter((_, index) => index % nth === 0);
    const cursor = { ...freshCursor(100, 1), last: 1 };
    await plant([
      ...every(5).map(
        (name) => [`ptk-streams/${name}`, { v: 1, next: 3, epoch: 100, rev: 1 }] as const,
      ),
      ...names.map((name) => [`ptk-cursors/billing~${name}`, cursor] as const),
      ...every(2).map((name) => [`ptk-cursors/shipping~${name}`, cursor] as const),
    ]);
    const rows: StreamRow[] = [];
    let after: string | undefined;
    do {
      const page = await read(readStreams, '', after);
      rows.push(...page.rows);
      after = page.next;
    } while (after !== undefined);
    expect(
      rows.map(({ stream, progress }) => [stream, progress.length, progress[0]?.behind]),
    ).toEqual(
      names.map((name, index) => [name, index % 2 === 0 ? 2 : 1, index % 5 === 0 ? 1 : undefined]),
    );
    expect((await read(readStreams, 's111')).rows).toHaveLength(10);
  });

  test.each(['order/17', 'order.17', 'a~b_c', '"><img', 'Ä'])(
    '%s is found only by a prefix of its name',
    async (name) => {
      const { sequencer, read } = open();
      const { publish, flush } = sequencer();
      for (const stream of [name, `${name}0`, 'another', 'zz'])
        await publish(draft(stream, { stream }));
      await flush();
      expect((await read(readStreams, name)).rows.map(({ stream }) => stream)).toEqual([
        name,
        `${name}0`,
      ]);
      expect(
        (await read(readStreams, name.slice(0, 1))).rows.map(({ stream }) => stream),
      ).toContain(name);
      expect((await read(readStreams, `${name}1`)).rows).toEqual([]);
    },
  );

  test('each stream shows the progress of its consumers', async () => {
    const { consumer, read } = await numbered();
    await consumer('billing').deliver('1', '2', '3', '5');
    await consumer('shipping', failing, { options: { maxAttempts: 1 } }).deliver('1');
    const { rows, hasMoreConsumers } = await read(readStreams);
    expect([
      hasMoreConsumers,
      (await read(readStreams, '', undefined, 1)).hasMoreConsumers,
    ]).toEqual([false, true]);
    expect(rows).toEqual([
      {
        stream: 's',
        next: 13,
        epoch: expect.any(Number),
        topic: 't',
        progress: [
          { consumer: 'billing', last: 3, state: 'idle', behind: 9 },
          { consumer: 'shipping', last: 0, state: 'blocked', behind: 12 },
        ],
      },
    ]);
    expect((await read(readStreams, '', undefined, 'shipping')).rows[0]?.progress).toHaveLength(1);
  });

  test('streams with parked messages are listed 25 per page, with two reads each', async () => {
    const { sequencer, consumer, read } = open();
    const { publish, flush } = sequencer();
    const streams = upTo(30).map((n) => `s${100 + n}`);
    await Promise.all(
      streams.flatMap((stream) => upTo(4).map((n) => publish(draft(`${stream}-${n}`, { stream })))),
    );
    await flush();
    for (const stream of streams)
      await consumer('billing').deliver(`${stream}-2`, `${stream}-3`, `${stream}-4`);
    const first = await read(readWaiting, 'billing');
    const second = await read(readWaiting, 'billing', first.next);
    expect([...first.rows, ...second.rows].map(({ stream, seq }) => `${stream} ${seq}`)).toEqual(
      streams.map((stream) => `${stream} 2`),
    );
    expect([first.rows.length, second.rows.length, second.next]).toEqual([25, 5, undefined]);
    expect(first.reads).toBeLessThanOrEqual(52);
    expect((await read(readWaiting, 'shipping')).rows).toEqual([]);
  });
});

test('the cursors of several consumers are read in the requested order', async () => {
  const { plant, store } = open();
  await plant([
    ['ptk-cursors/audit~s', { v: 1, rev: 1, runId: '', last: 3 }],
    ['ptk-cursors/billing~s', { v: 1, rev: 1, runId: '', last: 7 }],
  ]);
  const streams = ['billing', 'unknown', 'audit'].map((consumer) => ({ consumer, stream: 's' }));
  const cursors = await store.inspect.begin().progress(streams);
  expect(cursors.map((cursor) => cursor?.record.last)).toEqual([7, undefined, 3]);
});
