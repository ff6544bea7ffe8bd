import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { PubSub } from '@google-cloud/pubsub';
import pg from 'pg';
import type { Toolkit } from '../../../src/entry/index.ts';
import { silentLog } from '../../../src/testing/doubles.ts';

export const [project, topic, consumer] = ['bench', 'orders', 'billing'];

/** A real message, whose key, stream and delay id are `KIND-0`. Its copies count from 1. */
export type Sample = { readonly kind: string; readonly count: number };

/** Blocked streams and dead letters have two causes each, so that two bulk commands find work. */
export function samplesOf(streams: number): Sample[] {
  const percents = { done: 90, down: 5, buggy: 5, refused: 25, invalid: 25, later: 50 };
  return Object.entries(percents).map(([kind, percent]) => ({
    kind,
    count: Math.round((streams * percent) / 100),
  }));
}

/** Lets a built version store one message of each kind, in the emulators of `process.env`. */
export async function storeSamples(folder: string, databaseUrl: string | undefined): Promise<void> {
  const entry = (name: string) => import(join(folder, `dist/src/entry/${name}.js`));
  const { connect, deadLetter }: typeof import('../../../src/entry/index.ts') =
    await entry('index');
  const pool = databaseUrl ? new pg.Pool({ connectionString: databaseUrl }) : undefined;
  const database = pool && (await entry('postgres')).postgres(pool);
  const options = { projectId: project, log: silentLog, ...(database && { database }) };
  const ptk = (await connect(options)) as Toolkit;
  await ptk.subscribe(
    consumer,
    ({ key }) => {
      if (key === 'down-0') throw new Error('the provider is down');
      if (key === 'buggy-0') throw new TypeError('the amount is not a number');
      return key === 'done-0' ? undefined : deadLetter(String(key).replace('-0', ''));
    },
    { topic, retry: { attempts: 1 } },
  );
  // `subscriptions replay` needs the acked messages.
  const pubsub = new PubSub({ projectId: project });
  await pubsub.subscription(consumer).setMetadata({ retainAckedMessages: true });
  await pubsub.close();
  const json = { customer: 'Ada Lovelace', amount: 1_843, currency: 'GBP' };
  await ptk.publish(topic, [
    ...['done-0', 'down-0', 'buggy-0'].map((key) => ({ key, stream: key, json })),
    ...['refused-0', 'invalid-0'].map((key) => ({ key, json })),
    { key: 'later-0', id: 'later-0', delayMs: 86_400_000, json },
  ]);
  const isStored = async () =>
    (await ptk.streams.blocked()).length === 2 &&
    (await ptk.deadLetters.count()) === 2 &&
    (await ptk.streams.status(consumer, 'done-0')).last === 1;
  while (!(await isStored())) await sleep(100);
  await ptk.close();
  await pool?.end();
}
