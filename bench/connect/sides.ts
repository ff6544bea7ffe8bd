import { PubSub } from '@google-cloud/pubsub';
import pg from 'pg';
import { createClient } from 'redis';
import type { Toolkit } from '../../src/connect/api.ts';
import { connect } from '../../src/entry/index.ts';
import { postgres } from '../../src/entry/postgres.ts';
import type { Job, Side } from './round.ts';

export const projectId = 'bench';

/** Runs a message's handler unless its key is known. */
export type Guard = { once(key: string, run: () => void): unknown; close(): unknown };

/**
 * Google's client with a guard. The client's default batch waits for 10 ms, which would cap 64
 * publishers at 6,400 messages a second.
 */
export const guardedClient = (openGuard: () => Promise<Guard>): Side => ({
  isOrdered: false,
  async open(name, handle) {
    const guard = await openGuard();
    const pubsub = new PubSub({ projectId });
    await pubsub.createTopic(name);
    const topic = pubsub.topic(name, { batching: { maxMilliseconds: 1 } });
    const [subscription] = await topic.createSubscription(name);
    const running = new Set<unknown>();
    subscription.on('message', async (message) => {
      const job: Job = JSON.parse(message.data.toString());
      const work = guard.once(`${name}-${job.index}`, () => handle(job));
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
    return { send: (json) => topic.publishMessage({ json }), close };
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
