import express from 'express';
import { afterEach, describe, expect, test } from 'vitest';
import { deadLetterTopic } from '../../../src/low-level/dead-letter-topic.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { Publisher } from '../../../src/shared/core/ports.ts';
import type { ReleaseParts } from '../../../src/shared/delay/dispatch.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { type DelaySetup, unentered } from '../../support/setups/tasks-without-entry.ts';
import {
  callsOf,
  cameAt,
  oneMessage,
  outcomeOf,
  watchedDispatches,
} from '../support/dispatches.ts';
import {
  type DelayStack,
  day,
  delayStacks,
  hour,
  minute,
} from '../support/emulator-delay-layer.ts';

const stacks = await delayStacks();
const { time, emulator, publisher, open } = stacks;
const { armed, scheduled } = oneMessage(stacks);
const { faults } = emulator;
afterEach(() => faults.reset());

const ledgers: [string, Record<string, string>, DelaySetup][] = [
  ['without an entry in the ledger', {}, unentered],
  ['without an id', {}, {}],
  ['under an id', { 'ptk-delay-id': 'order-7' }, {}],
];
const isDown = new ToolkitError('SERVICE_UNAVAILABLE', 'Pub/Sub is down');
const headersOf = ({ queueId }: DelayStack, task: string) => ({
  'X-AppEngine-QueueName': queueId,
  'X-AppEngine-TaskName': task,
});

/** A publisher that throws the given errors, one per call, and then publishes normally. */
const failing = (...errors: Error[]): Publisher => ({
  async publish(...args) {
    const error = errors.shift();
    if (error) throw error;
    return publisher.publish(...args);
  },
});

describe.each(ledgers)('the response to CreateTask is lost, %s:', (_, id, delay) => {
  test('concurrent messages each arrive once, on time', async () => {
    const count = searchSize({ usual: 5, search: 25 });
    const stack = await open({ delay });
    faults.add({
      kind: 'answer-lost',
      rpc: 'CloudTasks.CreateTask',
      resource: stack.queue,
      times: count,
    });
    const dueAtMs = time.nowMs() + hour;
    const keys = Array.from({ length: count }, (_message, index) => `k${index + 10}`);
    await Promise.all(
      keys.map((key) =>
        stack.publish({
          'ptk-key': key,
          'ptk-delay-ms': String(hour),
          ...('ptk-delay-id' in id && { 'ptk-delay-id': key }),
        }),
      ),
    );
    await armed(stack, count);
    expect(faults.counts()['answer-lost']).toBe(count);
    await stack.pass(40 * day);
    const { came, ...left } = await outcomeOf(stack);
    expect(came.map(([, key, atMs]) => [key, atMs]).sort()).toEqual(
      keys.map((key) => [key, dueAtMs]),
    );
    expect(left).toEqual({ letters: [], tasks: 0, entries: 0 });
  });
});

describe.each(ledgers)('a release that fails, %s:', (_, id, delay) => {
  test('responds with 503 or 500 to be retried, and publishes once on the fourth attempt', async () => {
    const { parser, statuses, retries } = watchedDispatches();
    const stack = await open({
      delay,
      parser,
      release: { publisher: failing(isDown, isDown, new Error('boom')) },
    });
    const dueAtMs = await scheduled(stack, id);
    await stack.pass(40 * day);
    expect([statuses, retries]).toEqual([
      [503, 503, 500, 200],
      ['0', '1', '2', '3'],
    ]);
    // The message is late by the queue's three retry back-offs.
    expect(await outcomeOf(stack)).toEqual(cameAt(dueAtMs + 100 + 200 + 400));
  });

  test('responds with 500 for a missing topic, because 503 would slow the whole queue', async () => {
    const { parser, statuses } = watchedDispatches();
    const stack = await open({ parser, delay: { targets: ['missing'] } });
    await scheduled(stack, { ...id, 'ptk-target': 'missing' });
    await stack.pass(hour + minute);
    expect([statuses.length > 5, new Set(statuses)]).toEqual([true, new Set([500])]);
  });

  test('recognizes a repeated task regardless of the case of its headers', async () => {
    const stack = await open();
    await scheduled(stack, id);
    const [task] = stack.pending();
    const name = task?.name.split('/').at(-1) ?? '';
    const post = await callsOf(stack.app);
    const body = task?.body.toString() ?? '';
    expect(
      await post(body, { 'X-Appengine-Queuename': stack.queueId, 'X-Appengine-Taskname': name }),
    ).toBe(200);
    expect(
      await post(body, { 'X-AppEngine-QueueName': stack.queueId, 'X-AppEngine-TaskName': name }),
    ).toBe(200);
    const postedAtMs = time.nowMs();
    await stack.pass(40 * day);
    expect(await outcomeOf(stack)).toEqual(cameAt(postedAtMs));
  });
});

describe('the last of three attempts', () => {
  const attributes = {
    own: 'grüße',
    'ptk-origin-id': '5',
    'ptk-origin-time': '2026-01-01T00:00:00Z',
  };
  /**
   * Starts the delay services with a publisher whose first `failures` calls fail. A task gets at
   * most three attempts.
   */
  const openFailing = async (failures: number, given: Partial<ReleaseParts> = {}) => {
    const { parser, statuses } = watchedDispatches();
    const release = {
      ...given,
      publisher: failing(...Array.from({ length: failures }, () => isDown)),
      options: { maxAttempts: 3 },
    };
    return {
      statuses,
      stack: await open({
        delay: unentered,
        parser,
        release,
        queue: { retryConfig: { maxAttempts: 3 } },
      }),
    };
  };

  test('stores one dead letter with data, attributes and key on failure', async () => {
    const { stack, statuses } = await openFailing(3);
    await scheduled(stack, attributes);
    await stack.pass(40 * day);
    expect([statuses, await stack.came(), stack.pending()]).toEqual([[503, 503, 200], [], []]);
    const dead = {
      'ptk-dead-reason': 'attempts',
      'ptk-dead-detail': '3 dispatches failed, the last one: Pub/Sub is down',
    };
    expect((await stack.letters()).map((letter) => [`${letter.data}`, letter.attributes])).toEqual([
      [
        'body',
        {
          ...attributes,
          ...dead,
          'ptk-key': 'k',
          'ptk-delay-count': '1',
          'ptk-dead-source': stack.subscription,
        },
      ],
    ]);
  });

  test('is followed by a new task a minute later if the message is in the ledger', async () => {
    const { stack, statuses } = await openFailing(3);
    const dueAtMs = await scheduled(stack, { ...attributes, 'ptk-delay-id': 'order-7' });
    await stack.pass(40 * day);
    expect([statuses, await outcomeOf(stack)]).toEqual([
      [503, 503, 200, 200],
      cameAt(dueAtMs + 300 + minute),
    ]);
  });

  test('is followed by a new task if the dead letter cannot be stored either', async () => {
    const down: Publisher = { publish: () => Promise.reject(isDown) };
    const { stack, statuses } = await openFailing(3, {
      deadLetters: deadLetterTopic(down, 'dead'),
    });
    const dueAtMs = await scheduled(stack, attributes);
    await stack.pass(40 * day);
    expect([statuses, await outcomeOf(stack)]).toEqual([
      [503, 503, 200, 200],
      cameAt(dueAtMs + 300 + minute),
    ]);
  });
});

describe('a request to the release endpoint', () => {
  test('with a missing or wrong queue header gets 403, is counted and publishes nothing', async () => {
    const stack = await open({ delay: unentered });
    await scheduled(stack, {});
    const [task] = stack.pending();
    const body = task?.body.toString() ?? '';
    const post = await callsOf(stack.app);
    const headers = headersOf(stack, task?.name.split('/').at(-1) ?? '');
    const { 'X-AppEngine-QueueName': _, ...nameAlone } = headers;
    expect([await post(body, {}), await post(body, nameAlone)]).toEqual([403, 403]);
    expect(await post(body, { ...headers, 'X-AppEngine-QueueName': 'other' })).toBe(403);
    await stack.pass(minute);
    expect(await outcomeOf(stack)).toEqual({ ...cameAt(), tasks: 1 });
    expect(
      ['header', 'queue', 'token'].map((reason) =>
        stack.meter.counts.get(`ptk.delay.forged ${reason}`),
      ),
    ).toEqual([2, 1, undefined]);
  });

  const message = { data: Buffer.from('x').toString('base64'), attributes: { 'ptk-key': 'k' } };
  const fields = {
    v: 1,
    source: 's',
    key: 'k',
    instruction: 'after 5',
    hop: 1,
    dueAtMs: 5,
    scheduledForMs: 5,
  };
  const whole = JSON.stringify({ ...fields, message });
  test.each([
    ['no field', '{}', 'the task body lacks a field of format 1'],
    [
      'data that is no base64',
      JSON.stringify({ ...fields, message: { ...message, data: 'x!' } }),
      'the data of the task body is missing or not valid base64',
    ],
    [
      'base64 over the whole',
      Buffer.from(whole).toString('base64'),
      'the task body is not a JSON object',
    ],
    ['nothing', '', 'the task body is not a JSON object'],
  ])(
    'for a task with %s gets 200 and makes one dead letter, even if repeated',
    async (_, body, detail) => {
      const stack = await open();
      const post = await callsOf(stack.app);
      expect([
        await post(body, headersOf(stack, 't1')),
        await post(body, headersOf(stack, 't1')),
      ]).toEqual([200, 200]);
      expect(
        (await stack.letters()).map(({ attributes, data }) => [
          attributes['ptk-dead-reason'],
          attributes['ptk-dead-detail'],
          `${data}`,
        ]),
      ).toEqual([['malformed', detail, body]]);
      expect(await stack.came()).toEqual([]);
    },
  );

  test('for a valid task publishes the message', async () => {
    const stack = await open();
    expect(await (await callsOf(stack.app))(whole, headersOf(stack, 't1'))).toBe(200);
    expect(
      (await stack.came()).map(({ data, attributes }) => [`${data}`, attributes['ptk-key']]),
    ).toEqual([['x', 'k']]);
  });

  test.each([
    ['nothing in front of the app', undefined],
    ['express.raw() in front of the app', express.raw({ type: () => true })],
    ['express.json() in front of the app', express.json()],
    ['express.text() in front of the app', express.text({ type: () => true })],
  ])('publishes binary data whole with %s', async (_, parser) => {
    const stack = await open({ ...(parser && { parser }) });
    const data = Buffer.from([0x00, 0xff]);
    await stack.publish({ 'ptk-key': 'k', 'ptk-delay-ms': String(hour) }, data);
    await stack.pass(40 * day);
    expect([(await stack.came()).map((came) => came.data), await stack.letters()]).toEqual([
      [data],
      [],
    ]);
  });
});
