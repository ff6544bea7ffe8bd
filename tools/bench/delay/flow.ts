import { setTimeout as passed } from 'node:timers/promises';
import type { Message } from '@google-cloud/pubsub';
import type { OutgoingMessage } from '../../../src/shared/core/message.ts';
import { busySince } from '../measure/busy.ts';
import { quantile } from '../measure/figures.ts';
import type { Measure } from '../measure/rounds.ts';
import { queues, type Stack } from './stack.ts';

export type Flow = {
  /**
   * Messages per second, from publishing until the last task exists. The queues are paused
   * meanwhile.
   */
  readonly enqueue: Measure;
  /**
   * Messages per second that reach the final topic once the queues resume. Uses the tasks of the
   * preceding `enqueue`, which are all due.
   */
  readonly release: Measure;
  /** The 99th percentile of lateness, for messages that arrive and become due at a steady rate. */
  readonly latenessP99: Measure;
  /**
   * For each lateness round, the CPU utilization while messages were both arriving and becoming
   * due. A value near 1 means that they waited for a core.
   */
  readonly busyShares: readonly number[];
  /** The smallest lateness (publish time minus due time) of all messages so far. */
  earliestMs(): number;
};

/** Longer than the delays that a function waits out without a task. */
const delayMs = 2_000;
const burst = 4_000;
const perRequest = 100;
const paced = 2_000;
const pacePerSecond = 200;
/** The batch size of a publisher's client at 200 messages per second, with batches of 10 ms. */
const pacedBatchSize = 2;

/**
 * A function's server accepts 511 new connections at once. Further pushes wait for seconds, until
 * TCP retries the connection.
 */
const maxPushesInFlight = 400;

/** Each poll costs as much as two messages. */
const pollMs = 20;
const mostMs = 120_000;

/**
 * Sends messages through the whole delay path. Every round checks that each message is released
 * once, and not before its due time.
 */
export function openFlow({ pubsub, tasks, publish, backlog }: Stack): Flow {
  const delayed = new Set<string>();
  let earliestMs = Number.POSITIVE_INFINITY;
  let messages = 0;
  const busyShares: number[] = [];

  const nextMessage = (): OutgoingMessage => {
    const key = `key-${++messages}`;
    delayed.add(key);
    return {
      data: Buffer.alloc(100, 'x'),
      attributes: { 'ptk-key': key, 'ptk-delay-ms': String(delayMs) },
    };
  };

  const untilBacklog = async (isReached: (messages: number) => boolean) => {
    const startMs = performance.now();
    for (let found = await backlog(); !isReached(found); found = await backlog()) {
      if (performance.now() - startMs > mostMs)
        throw new Error(`${found} messages are not acked after ${mostMs} ms`);
      await passed(pollMs);
    }
  };

  /**
   * Pulls the released messages and compares them with the delayed messages. Returns their
   * lateness.
   */
  const drained = async (): Promise<number[]> => {
    const subscription = pubsub.subscription('final');
    const latenesses: number[] = [];
    const { promise: isEmpty, resolve, reject } = Promise.withResolvers<void>();
    subscription.on('error', reject);
    subscription.on('message', (message: Message) => {
      message.ack();
      const { 'ptk-key': key = '', 'ptk-origin-time': publishedAt = '' } = message.attributes;
      if (!delayed.delete(key)) return reject(new Error(`${key} was released twice`));
      latenesses.push(message.publishTime.getTime() - (Date.parse(publishedAt) + delayMs));
      if (delayed.size === 0) resolve();
    });
    await isEmpty;
    await subscription.close();
    await untilBacklog((left) => left === 0);
    earliestMs = Math.min(earliestMs, ...latenesses);
    return latenesses;
  };

  const enqueue = async () => {
    await Promise.all(queues.map((name) => tasks.pauseQueue({ name })));
    const requests = Array.from({ length: burst / perRequest }, () =>
      Array.from({ length: perRequest }, nextMessage),
    );
    const startMs = performance.now();
    for (const request of requests) {
      await untilBacklog((left) => left + perRequest <= maxPushesInFlight);
      await publish(request);
    }
    await untilBacklog((left) => left === 0);
    const lastedMs = performance.now() - startMs;
    await passed(delayMs);
    return (burst * 1_000) / lastedMs;
  };

  const release = async () => {
    const startMs = performance.now();
    await Promise.all(queues.map((name) => tasks.resumeQueue({ name })));
    await untilBacklog((released) => released >= burst);
    const lastedMs = performance.now() - startMs;
    await drained();
    return (burst * 1_000) / lastedMs;
  };

  const latenessP99 = async () => {
    const startMs = performance.now();
    const published: Promise<unknown>[] = [];
    const busy = passed(delayMs).then(busySince);
    for (let sent = 0; sent < paced; sent += pacedBatchSize) {
      await passed(Math.max(startMs + (sent * 1_000) / pacePerSecond - performance.now(), 0));
      published.push(publish(Array.from({ length: pacedBatchSize }, nextMessage)));
    }
    busyShares.push((await busy)());
    await Promise.all(published);
    await untilBacklog((released) => released >= paced);
    return quantile(await drained(), 0.99);
  };

  return {
    enqueue,
    release,
    latenessP99,
    busyShares,
    earliestMs: () => earliestMs,
  };
}
