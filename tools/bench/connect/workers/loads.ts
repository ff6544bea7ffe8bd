import { setTimeout as sleep } from 'node:timers/promises';
import { quantile } from '../../measure/figures.ts';
import type { Handled } from './verify.ts';

/** Publishes the next message of a stream. */
export type Send = (stream: number) => Promise<unknown>;

export type Load = {
  readonly label: string;
  readonly figure: keyof ReturnType<typeof timingOf>;
  readonly handlerMs?: number;
  readonly concurrency?: number;
  publish(send: Send, scale: number): Promise<unknown>;
};

export const concurrently = (count: number, run: (index: number) => Promise<unknown>) =>
  Promise.all(Array.from({ length: Math.ceil(count) }, (_, index) => run(index)));

async function sendSeries(send: Send, stream: number, count: number): Promise<void> {
  for (let sent = 0; sent < count; sent++) await send(stream);
}

export const loads = {
  /** Five orders per second, each a new stream of five consecutive events. */
  Orders: {
    label: 'new streams',
    figure: 'p95Ms',
    publish: (send, scale) =>
      concurrently(10 * scale, (order) =>
        sleep(200 * order).then(() => sendSeries(send, order, 5)),
      ),
  },

  /** One stream of 20 messages per second. */
  Steady: {
    label: 'one steady stream',
    figure: 'p95Ms',
    publish: (send, scale) =>
      concurrently(40 * scale, (index) => sleep(50 * index).then(() => send(0))),
  },

  /** 16 streams, each with a publisher that never pauses. */
  Busy: {
    label: '16 busy streams',
    figure: 'perSecond',
    publish: (send, scale) => concurrently(16, (stream) => sendSeries(send, stream, 30 * scale)),
  },

  /**
   * 256 streams, with handlers as the bottleneck. At the default concurrency of 100, the streams
   * would limit any number of workers to 2.56 times the throughput of one worker.
   */
  Slow: {
    label: 'slow handlers',
    figure: 'sustainedPerSecond',
    handlerMs: 200,
    concurrency: 8,
    publish: (send, scale) =>
      concurrently(32, async (first) => {
        // Consecutive events reach different workers while their stream is still running.
        for (let stream = first; stream < 256; stream += 32)
          await sendSeries(send, stream, 2 * scale);
      }),
  },
} satisfies Record<string, Load>;

export function timingOf(handled: readonly Handled[]) {
  const latencies = handled.map(({ sentMs, startMs }) => startMs - sentMs);
  const ends = handled.map(({ endMs }) => endMs);
  const firstSentMs = handled.reduce((first, { sentMs }) => Math.min(first, sentMs), Infinity);
  return {
    p50Ms: quantile(latencies, 0.5),
    p95Ms: quantile(latencies, 0.95),
    perSecond: (1_000 * ends.length) / (quantile(ends, 1) - firstSentMs),
    /** Excludes the first and last eighth of the messages, when some workers have no backlog. */
    sustainedPerSecond:
      (1_000 * 0.75 * ends.length) / (quantile(ends, 0.875) - quantile(ends, 0.125)),
  };
}
