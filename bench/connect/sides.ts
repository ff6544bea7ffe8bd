import { PubSub } from '@google-cloud/pubsub';
import pg from 'pg';
import { createClient } from 'redis';
import type { Toolkit } from '../../src/connect/api.ts';
import { connect } from '../../src/entry/index.ts';
import { postgres } from '../../src/entry/postgres.ts';
import type { Job, Side } from './round.ts';

export const projectId = 'bench';

export type Position = { readonly stream: string; readonly sequence: number };

export type Guard<Transaction = unknown> = {
  /** Increments a stream's counter. Only ordered sides need it. */
  nextSequence?(stream: string): Promise<number>;
  /** Runs a message's handler unless its key is known, and stores its position if it has one. */
  once(key: string, run: (transaction?: Transaction) => unknown, position?: Position): unknown;
  close(): unknown;
};

/** Runs the work of each position after that of its predecessor. Sequences start at 1. */
export function createSequencer() {
  const completions = new Map<string, PromiseWithResolvers<void>>();
  const completionOf = (id: string) => {
    const completion = completions.get(id) ?? Promise.withResolvers<void>();
    completions.set(id, completion);
    return completion;
  };
  return async ({ stream, sequence }: Position, work: () => unknown) => {
    if (sequence > 1) await completionOf(`${stream} ${sequence - 1}`).promise;
    await work();
    completionOf(`${stream} ${sequence}`).resolve();
  };
}

/**
 * Google's client with a guard. The client's default batch waits for 10 ms, which would cap 64
 * publishers at 6,400 messages a second.
 */
export const guardedClient = (openGuard: () => Promise<Guard>, isOrdered = false): Side => ({
  isOrdered,
  async open(name, handle) {
    const guard = await openGuard();
    const pubsub = new PubSub({ projectId });
    await pubsub.createTopic(name);
    const topic = pubsub.topic(name, { batching: { maxMilliseconds: 1 } });
    const [subscription] = await topic.createSubscription(name);
    const running = new Set<unknown>();
    const inOrder = createSequencer();
    subscription.on('message', async (message) => {
      const job: Job & { position?: Position } = JSON.parse(message.data.toString());
      const once = () => guard.once(`${name}-${job.index}`, () => handle(job), job.position);
      const work = job.position ? inOrder(job.position, once) : once();
      if (work instanceof Promise) {
        running.add(work);
        await work;
        running.delete(work);
      }
      message.ack();
    });
    const close = async () => {
      await Promise.all(running);
      await subscription.close();
      await Promise.all([pubsub.close(), guard.close()]);
    };
    const increments = new Map<string, Promise<unknown>>();
    const sendInOrder = async ({ index, stream }: Job) => {
      // One increment per stream at a time, because concurrent transactions would abort each other.
      const sequence = Promise.resolve(increments.get(stream)).then(() =>
        guard.nextSequence?.(stream),
      );
      increments.set(stream, sequence);
      const position = { stream, sequence: await sequence };
      return topic.publishMessage({ json: { index, stream, position } });
    };
    return { send: isOrdered ? sendInOrder : (json) => topic.publishMessage({ json }), close };
  },
});

export const bareClient = guardedClient(async () => ({ once: (_key, run) => run(), close() {} }));

type Mode = {
  readonly isOrdered?: boolean;
  readonly transaction?: boolean;
  readonly redisUrl?: string;
  readonly postgresUrl?: string;
};

/** `connect` with default settings, and with clients as their packages create them. */
export const toolkit = ({
  isOrdered = false,
  transaction = false,
  redisUrl,
  postgresUrl,
}: Mode): Side => ({
  isOrdered,
  async open(name, handle) {
    const redis =
      redisUrl === undefined ? undefined : await createClient({ url: redisUrl }).connect();
    const pool =
      postgresUrl === undefined ? undefined : new pg.Pool({ connectionString: postgresUrl });
    const start = async <Transaction>(ptk: Toolkit<Transaction>) => {
      await ptk.subscribe(name, (message) => handle(message.json() as Job), {
        topic: name,
        transaction,
      });
      return {
        send: (job: Job) =>
          ptk.publish(name, {
            key: `${name}-${job.index}`,
            json: job,
            ...(isOrdered && { stream: job.stream }),
          }),
        close: () => ptk.close().then(() => Promise.all([redis?.close(), pool?.end()])),
      };
    };
    return pool
      ? start(await connect({ projectId, database: postgres(pool) }))
      : start(await connect({ projectId, redis }));
  },
});
