import { expect } from 'vitest';
import { formatStreamSource, type StreamSource } from '../../../src/shared/core/message.ts';
import type { Action } from './program.ts';
import type { Scenario } from './scenarios.ts';
import { burst, deliver, fail, once, type Step, sweep, wait } from './steps.ts';
import { startMs } from './timeline.ts';
import type { Mode } from './worker.ts';

/** Describes a publisher's sequence counter. Times are seconds from the start of the scenario. */
type Counter = Partial<Pick<StreamSource, 'origin' | 'retentionDays' | 'restoredAtMs'>> & {
  readonly stream?: string;
  readonly isDelayed?: boolean;
  readonly createdAt?: number;
  /** Sequence number N was assigned N seconds after this time. */
  readonly numbersFrom?: number;
  /** The last sequence number in the backup from which the counter was restored. */
  readonly restoredTo?: number;
};

/**
 * Delivers the messages of a publisher that has its own database. The names of these messages start
 * with `prefix`.
 */
function publisher(prefix: string, counter: Counter = {}) {
  const {
    stream = 's',
    createdAt = 1,
    numbersFrom = createdAt,
    restoredTo = 0,
    isDelayed,
    ...rest
  } = counter;
  const msOf = (seconds: number) => startMs + seconds * 1_000;
  const stampOf = (seq: number) =>
    seq && msOf((seq > restoredTo ? numbersFrom : createdAt) + seq) * 1_000;
  return (seq: number, key = `${prefix}${seq}`): Step => {
    const source = {
      origin: 'database1',
      stamp: stampOf(seq),
      previous: stampOf(seq - 1),
      ...rest,
    };
    const attributes = {
      name: `${prefix}${seq}`,
      'ptk-key': key,
      'ptk-stream': stream,
      ...(isDelayed && { 'ptk-origin-time': new Date(msOf(createdAt)).toISOString() }),
      'ptk-epoch': String(msOf(createdAt)),
      'ptk-source': formatStreamSource(seq, source),
    };
    return deliver(seq, { text: prefix, attributes });
  };
}

const program =
  (title: string, action: Action): Step =>
  (stage) =>
    stage.runProgram(title, action);
const published =
  (number: number): Step =>
  (stage) =>
    stage.deliverPublished(number);

/** Publishes `m1` to `m4` from the workers' database. */
const publishFour =
  (rejected?: number): Action =>
  async (toolkit) => {
    for (const number of [1, 2, 3, 4]) {
      const name = `m${number}`;
      const text = number === rejected ? 'invalid' : 'x';
      const result = toolkit.publish('orders', {
        key: name,
        stream: 's',
        text,
        attributes: { name },
      });
      await (number === rejected
        ? expect(result).rejects.toMatchObject({ code: 'REFUSED' })
        : result);
    }
  };

const day = 86_400;
const original = publisher('m');
const restored = publisher('restored', { restoredTo: 1, numbersFrom: 20 });
const confirmed = publisher('restored', {
  restoredTo: 1,
  numbersFrom: 20,
  restoredAtMs: startMs + 20_000,
});
const recreated = publisher('recreated', { createdAt: 20 });
const second = publisher('second', { origin: 'database2', createdAt: 2 });
const earlier = (days: number) => publisher('m', { createdAt: -days * day });
const renamed = publisher('renamed', { stream: 's@orders', retentionDays: 8 });

/**
 * With these options, a message that arrives out of order is stored at once, and the wait for the
 * missing message has timed out by the first periodic check (the sweep).
 */
const options = { fifo: { holdMs: 0, sweepAfterMs: 10_000, gapTimeoutMs: 20_000 } };
const nextSweep = [wait(65), sweep];
const parking = (...scenarios: Scenario[]) => scenarios.map((each) => ({ options, ...each }));

const restores = parking(
  {
    title: 'the first message after a restore, and then a message that was rolled back',
    steps: [original(1), original(2), restored(2), original(3), restored(3)],
  },
  {
    title: 'a later message is set aside until a sweep delivers it again',
    steps: [original(1), original(2), restored(3), wait(1), restored(2), wait(10)],
  },
  {
    title: 'a drain finds a parked message that was rolled back',
    steps: [
      original(1),
      original(2),
      original(4),
      restored(2),
      restored(3),
      restored(4),
      ...nextSweep,
    ],
  },
  {
    title: 'a drain finds a parked message from after the restore',
    steps: [original(1), restored(3), original(2), ...nextSweep, restored(2), wait(10)],
  },
  {
    title: 'a reused key blocks the stream until a message confirms the restore',
    steps: [original(1), original(2), restored(2, 'm2'), confirmed(3), ...nextSweep],
  },
  {
    title: 'a sweep continues in the new epoch of the same origin',
    steps: [original(1), recreated(1), recreated(2), original(2), ...nextSweep, original(3)],
  },
);

const origins = parking(
  {
    title: 'a second origin gets its own cursor and drain',
    steps: [original(1), second(2), second(1), original(2), second(1)],
  },
  {
    title: 'a sweep moves a message that was parked before the stream had a cursor',
    steps: [second(2), original(1), second(1), ...nextSweep],
  },
  {
    title: 'a sweep moves a message from behind a gap of the first origin',
    steps: [second(2), original(1), original(3), second(1), ...nextSweep],
  },
);

const replay = program('replays the subscription', (toolkit) =>
  toolkit.subscriptions.replay('orders', { from: startMs }),
);
const firstThree = [original(1), original(2), original(3)];

const replays = parking(
  {
    title: 'replayed messages arrive in reverse order, and then a duplicate',
    steps: [...firstThree, replay, ...firstThree.toReversed(), original(1)],
  },
  {
    title: 'a sweep finds a parked message before the first replayed message has arrived',
    steps: [...firstThree, replay, original(3), ...nextSweep, original(1), original(2)],
  },
  {
    title: 'an operator rewinds one stream',
    steps: [
      original(1),
      original(2),
      program('rewinds the stream', (toolkit) => toolkit.streams.replay('orders', 's', 2)),
      original(1),
      original(2),
    ],
  },
);

const joins = parking(
  {
    title: 'a delivery skips messages that are older than the retention',
    steps: [earlier(40)(3), earlier(40)(4), earlier(40)(2)],
  },
  {
    title: 'a sweep skips messages that could have been in the backlog',
    steps: [earlier(1)(4), earlier(1)(3), ...nextSweep, ...nextSweep],
  },
  {
    title: 'a sweep skips messages by their entries in the shared outbox',
    history: publishFour(),
    steps: [published(4), published(3), ...nextSweep, ...nextSweep],
  },
  {
    title: 'a drain skips old messages after the retry of a delayed message',
    onFirstMessage: once(fail),
    steps: [publisher('m', { createdAt: -40 * day, isDelayed: true })(1), earlier(40)(3), wait(15)],
  },
  {
    title: 'the stream starts at the first sequence number seen',
    options: { fifo: { ...options.fifo, startAt: 'firstSeen', startSettleMs: 1_500 } },
    steps: [original(4), original(3), wait(5)],
  },
);

const renames = parking(
  { title: 'the former name has no parked message', steps: [earlier(9)(1), renamed(1)] },
  {
    title: 'deliveries and sweeps wait for the messages of the former name',
    options: { fifo: { ...options.fifo, startAt: 1 } },
    steps: [earlier(9)(2), renamed(1), renamed(2), ...nextSweep, earlier(9)(1), ...nextSweep],
  },
);

const rejectSecond = program('publishes four messages, and the topic rejects m2', publishFour(2));
const validate = (value: unknown) => (value === 0 ? { issues: [{ message: 'zero' }] } : { value });

const rejections = parking(
  {
    title: 'a delivery skips the message that the topic has rejected',
    steps: [rejectSecond, published(1), published(3)],
  },
  {
    title: 'a parked message follows the message that the topic has rejected',
    steps: [rejectSecond, published(3), published(1), ...nextSweep],
  },
  {
    title: "the subscriber's schema rejects a delivered and a parked message",
    options: { ...options, schema: { '~standard': { version: 1, vendor: 'test', validate } } },
    steps: [deliver(3, { text: '1' }), deliver(2, { text: '0' }), deliver(1, { text: '0' })],
  },
);

const sends = [
  { topic: 'invoices', data: 'x', attributes: { name: 'unordered' } },
  { topic: 'invoices', data: 'x', attributes: { name: 'ordered' }, stream: 't' },
];

const relay = program('relays the outbox', (toolkit) => toolkit.tick());

const sending = parking(
  {
    title: 'send from two messages in reverse order, and then a duplicate',
    sends,
    steps: [deliver(2), deliver(1), deliver(1), relay],
  },
  {
    title: 'send before a failure',
    sends,
    onFirstMessage: once(fail),
    steps: [deliver(1), wait(15), relay],
  },
  {
    title: 'send with a lost commit response',
    sends,
    commit: 'loses its response',
    steps: [deliver(1), wait(15), relay],
  },
  {
    title: 'send with a conflict',
    sends,
    commit: 'is contended',
    steps: [deliver(1), wait(15), relay],
  },
  {
    title: 'several messages send in one transaction',
    options: { fifo: { commitEvery: 3, holdMs: 1_000 } },
    sends,
    steps: [burst, wait(5), relay],
  },
);

const sameKey = { attributes: { 'ptk-key': 'm1' } };
const shadow: Scenario = {
  title: 'shadow mode: a redelivery, a conflict and a duplicate key',
  options: { ...options, shadow: true },
  steps: [deliver(1), deliver(1), deliver(3, { ...sameKey, text: 'y' }), deliver(2, sameKey)],
};

const modeOf = (transport: Mode['transport'], handler: Mode['handler'], hasStream = true) => ({
  transport,
  handler,
  hasStream,
});
const usualModes = [modeOf('pull', 'plain'), modeOf('pull', 'transaction')];

export const rareCases = [
  { name: 'restore', scenarios: restores, modes: usualModes },
  { name: 'origin', scenarios: origins, modes: [modeOf('pull', 'batch'), modeOf('push', 'plain')] },
  { name: 'replay', scenarios: replays, modes: usualModes },
  { name: 'join', scenarios: joins, modes: [modeOf('pull', 'plain')] },
  { name: 'rename', scenarios: renames, modes: [modeOf('pull', 'transaction')] },
  { name: 'schema', scenarios: rejections, modes: usualModes },
  {
    name: 'send',
    scenarios: sending,
    modes: [modeOf('pull', 'transaction'), modeOf('push', 'transaction')],
  },
  {
    name: 'shadow',
    scenarios: [shadow],
    modes: [...usualModes, modeOf('pull', 'transaction', false)],
  },
];
