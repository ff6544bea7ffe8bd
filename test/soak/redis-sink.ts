import { createClient } from 'redis';
import type { Message } from '../../src/shared/core/message.ts';
import type { Reconcile } from '../../src/shared/dedup/run.ts';
import type { Line } from './decide.ts';

const redis = await createClient({ url: process.env.REDIS_URL ?? '' }).connect();

/** Appends a line to its order on every call. This is an external effect, like a payment. */
export default async function book({ data }: Message): Promise<void> {
  const { order, line }: Line = JSON.parse(Buffer.from(data).toString());
  await redis.rPush(order, String(line));
}

/** Called only after a killed run, to check whether the run's effect happened. */
export const reconcile: Reconcile = async ({ key }) => {
  const [order = '', line = ''] = key.split('/');
  return (await redis.lRange(order, 0, -1)).includes(line) ? 'done' : 'runAgain';
};
