import { expect, test, vi } from 'vitest';
import { ledgerKeyOf } from '../../../src/shared/delay/ledger.ts';
import { createDelay } from '../../../src/shared/delay/on-message.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { cancellation, context, delayed, hour, ordersOf, setUp } from '../support/cancellations.ts';

test.each([
  ['cancels its message', [delayed('first'), cancellation], []],
  ['spares a later replacement', [delayed('first'), cancellation, delayed('second')], ['second']],
  ['cancels an earlier replacement', [delayed('first'), delayed('second'), cancellation], []],
  [
    "ends a publisher's retry of its message, also if it is retried itself",
    [delayed('first'), delayed('first'), cancellation, cancellation],
    [],
  ],
  [
    'ends its message if the publisher repeats both',
    [delayed('first'), cancellation, delayed('first'), cancellation],
    [],
  ],
  [
    'and its retry spare a replacement of a retried message',
    [delayed('first'), delayed('first'), cancellation, cancellation, delayed('second')],
    ['second'],
  ],
])('in every order and with redeliveries, a cancellation %s', async (_, published, expected) => {
  // Each order runs both with and without redeliveries, because a redelivery could repair what the
  // first delivery got wrong.
  for (const gapMs of [0, 1_000])
    for (const order of ordersOf([...published.keys()]).flatMap((one) => [one, [...one, ...one]])) {
      const { deliver, releaseAll } = await setUp(published, gapMs);
      for (const index of order) expect((await deliver(index)).kind).toBe('ack');
      expect(await releaseAll(), `order ${order}, ${gapMs} ms apart`).toEqual(expected);
    }
});

test("a publisher's retry of a cancellation spares a replacement that was published in between", async () => {
  for (const order of ordersOf([0, 1, 2])) {
    const published = [delayed('first'), cancellation, delayed('second'), cancellation];
    const { deliver, releaseAll } = await setUp(published);
    for (const index of [...order, 3]) await deliver(index);
    expect(await releaseAll(), `order ${order}`).toEqual(['second']);
  }
});

test.each([
  ['another key', delayed('second')],
  ['another due time', delayed('first', { 'ptk-delay-ms': '60000' })],
  ['other content', delayed('first', { language: 'de' })],
])('a repeated cancellation spares a replacement with %s, and warns', async (_, replacement) => {
  const log = { ...silentLog, warn: vi.fn() };
  const published = [delayed('first'), cancellation, replacement, replacement, cancellation];
  const { deliver, releaseAll } = await setUp(published, 1_000, { log });
  for (const index of [0, 1, 2, 3, 1, 4]) await deliver(index);
  expect(await releaseAll()).toEqual([replacement['ptk-key']]);
  expect(log.warn.mock.calls).toEqual([
    [{ delayId: 'call-17', messageId: '104' }, expect.stringContaining('its own ptk-key')],
  ]);
});

test('cancellations of two senders that derive the same key both apply', async () => {
  const from = (sender: string) => ({ ...cancellation, 'ptk-key': 'paid>0', 'ptk-sender': sender });
  const published = [delayed('first'), from('billing'), delayed('second'), from('mail')];
  const { deliver, releaseAll } = await setUp(published);
  for (const index of published.keys()) await deliver(index);
  expect(await releaseAll()).toEqual([]);
});

test('a cancellation that is too late does not make a later publish look like a retry', async () => {
  const { deliver, delay, releaseAll, messages, system } = await setUp([
    delayed('first'),
    cancellation,
  ]);
  await deliver(0);
  await releaseAll();
  for (const [index, message] of messages.toReversed().entries())
    await delay(
      { ...message, messageId: String(200 + index), publishTimeMs: system.clock.nowMs() },
      context,
    );
  expect(await releaseAll()).toEqual(['first', 'first']);
});

test('a message gets its task in a new queue although an earlier cancellation changes its entry meanwhile', async () => {
  const { deliver, failure, ledger, messages, parts, tasks } = await setUp([
    cancellation,
    delayed('first'),
  ]);
  failure.schedule = new Error('no such queue');
  expect((await deliver(1)).kind).toBe('nack');
  failure.schedule = undefined;
  const put: typeof ledger.put = async (...call) => {
    if (call[2] !== 'absent') await deliver(0);
    return ledger.put(...call);
  };
  const queues = ['projects/p/locations/l/queues/new'];
  const delay = createDelay({ ...parts, queues, ledger: { ...ledger, put } });
  expect((await delay(messages[1] ?? expect.unreachable(), context)).kind).toBe('ack');
  expect([...tasks.values()].map(({ queue }) => queue)).toEqual(queues);
});

test('a cancellation that the library delays is still a cancellation when it is released', async () => {
  const { delays, releaseAll, topics } = await setUp([]);
  await delays.schedule({ data: '', attributes: cancellation }, { inMs: hour });
  await releaseAll();
  expect(topics[0]?.[1].attributes).toMatchObject(cancellation);
});

test('a cancellation with a sequence number leaves a tombstone that is not a cancellation', async () => {
  const numbered = { 'ptk-stream': 's', 'ptk-seq': '4', 'ptk-epoch': '1' };
  const { deliver, releaseAll, topics } = await setUp([{ ...cancellation, ...numbered }]);
  expect((await deliver(0)).kind).toBe('deadLetter');
  expect(await releaseAll()).toEqual(['tombstone 4']);
  expect(topics[0]?.[1].attributes).not.toHaveProperty('ptk-cancel');
});

test('a cancellation ends a schedule that the library has created', async () => {
  const { delays, delay, releaseAll, system } = await setUp([]);
  await delays.schedule({ data: 'call' }, { id: 'call-17', everyMs: hour });
  const publishTimeMs = system.clock.nowMs() + 1;
  await delay(testMessage({ attributes: cancellation, publishTimeMs }), context);
  expect(await releaseAll()).toEqual([]);
});

test('a cancellation that is too late for one message still ends an earlier replacement', async () => {
  const { deliver, releaseAll } = await setUp([delayed('first'), delayed('second'), cancellation]);
  await deliver(0);
  await releaseAll();
  await deliver(2);
  await deliver(1);
  expect(await releaseAll()).toEqual(['first']);
});

test.each([
  [0, 1],
  [1, 0],
])(
  'a cancelled message leaves a tombstone in its stream, in the order %i, %i',
  async (...order) => {
    const numbered = { 'ptk-stream': 's', 'ptk-seq': '4', 'ptk-epoch': '1' };
    const { deliver, releaseAll } = await setUp([delayed('first', numbered), cancellation]);
    for (const index of order) await deliver(index);
    expect(await releaseAll()).toEqual(['tombstone 4']);
  },
);

test('a redelivery publishes the tombstone that its first delivery could not', async () => {
  const numbered = { 'ptk-stream': 's', 'ptk-seq': '4', 'ptk-epoch': '1' };
  const { deliver, failure, topics } = await setUp([delayed('first', numbered), cancellation]);
  await deliver(0);
  failure.publish = new Error('down');
  expect((await deliver(1)).kind).toBe('nack');
  failure.publish = undefined;
  expect([(await deliver(1)).kind, topics.length]).toEqual(['ack', 1]);
});

test.each([
  [{ 'ptk-cancel': ' ' }, {}, /delay id must be a non-empty/],
  [{ ptk_cancel: 'a' }, {}, /ptk_cancel must be spelled ptk-cancel/],
  [{ ...cancellation, 'ptk-delay-ms': '5' }, {}, /ptk-cancel and ptk-delay-ms are both set/],
  [cancellation, { handlerless: true }, /a handler-less task cannot be changed/],
])(
  'the cancellation %j with the parts %j becomes a dead letter',
  async (attributes, parts, detail) => {
    const { deliver } = await setUp([attributes], 0, parts);
    expect(await deliver(0)).toMatchObject({
      kind: 'deadLetter',
      detail: expect.stringMatching(detail),
    });
  },
);

test('a repeat of both messages leaves no task, and a tombstone in the stream', async () => {
  const message = delayed('first', { 'ptk-stream': 's', 'ptk-seq': '4', 'ptk-epoch': '1' });
  for (const order of ordersOf([0, 1, 2, 3])) {
    const { deliver, releaseAll, tasks } = await setUp([
      message,
      cancellation,
      message,
      cancellation,
    ]);
    for (const index of order) await deliver(index);
    expect([tasks.size, new Set(await releaseAll())], `order ${order}`).toEqual([
      0,
      new Set(['tombstone 4']),
    ]);
  }
});

test.each([
  ['ends a repeat of its message', delayed('first'), []],
  ['spares a replacement', delayed('second'), ['second']],
])('the repeat of a cancellation that version 0.6.0 has applied %s', async (_, next, expected) => {
  for (const rest of ordersOf([2, 3])) {
    const { deliver, ledger, releaseAll } = await setUp([
      delayed('first'),
      cancellation,
      next,
      cancellation,
    ]);
    for (const index of [0, 1]) await deliver(index);
    const { record, version } = (await ledger.get(ledgerKeyOf('call-17'))) ?? expect.unreachable();
    await ledger.put(ledgerKeyOf('call-17'), { ...record, copies: [] }, version, 'forever');
    for (const index of rest) await deliver(index);
    expect(await releaseAll(), `order ${rest}`).toEqual(expected);
  }
});

test('each cancellation that matches no message is logged with its id', async () => {
  const log = { ...silentLog, warn: vi.fn() };
  const other = { 'ptk-key': 'cancel 2', 'ptk-cancel': 'call-18' };
  const published = [cancellation, { ...cancellation, 'ptk-key': 'cancel 3' }, other];
  const { deliver } = await setUp(published, 1_000, { log });
  for (const index of [0, 0, 1, 2]) await deliver(index);
  const unmatched = expect.stringContaining('matched no delayed message');
  expect(log.warn.mock.calls.map(([{ delayId }, text]) => [delayId, text])).toEqual(
    ['call-17', 'call-17', 'call-18'].map((id) => [id, unmatched]),
  );
});

test('a repeated cancellation spares a message that was rescheduled after its first copy', async () => {
  const published = [delayed('first'), delayed('first'), cancellation, cancellation];
  const { deliver, delay, delays, messages, releaseAll, system } = await setUp(published);
  await deliver(1);
  await delays.reschedule('call-17', system.clock.nowMs() + hour / 2);
  await deliver(2);
  const repeat = messages[3] ?? expect.unreachable();
  await delay({ ...repeat, publishTimeMs: system.clock.nowMs() + 1 }, context);
  for (const index of [0, 1]) await deliver(index);
  expect(await releaseAll()).toEqual(['first']);
});

test('a cancellation that has overtaken its message names that message once it arrives', async () => {
  const { deliver, delays } = await setUp([delayed('first'), cancellation]);
  for (const index of [1, 0]) await deliver(index);
  expect(await delays.get('call-17')).toMatchObject({ state: 'cancelled', key: 'first' });
});

test('the delay function warns about a time in ptk-delay-ms', async () => {
  const log = { ...silentLog, warn: vi.fn() };
  const message = delayed('first', { 'ptk-delay-ms': String(Date.UTC(2026, 0, 2)) });
  const { deliver } = await setUp([delayed('usual'), message], 0, { log });
  for (const index of [0, 1]) await deliver(index);
  expect(log.warn.mock.calls).toEqual([[{}, expect.stringContaining('over 30 years')]]);
});
