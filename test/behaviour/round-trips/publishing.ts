import type { Toolkit } from '../../../src/entry/index.ts';
import { resolvedMark } from './gate.ts';
import type { Stage } from './stage.ts';
import { stopAllTimers } from './timers.ts';

type Publish = (ptk: Toolkit, key: string, stage: Stage) => Promise<unknown>;

/**
 * Publishes three times, and returns the database round trips of the third call. The first call
 * also opens connections and creates the stream.
 */
export const publishing = (publish: Publish) => async (stage: Stage) => {
  stopAllTimers();
  const ptk = await stage.connect();
  await ptk.pubsub.createTopic('orders');
  let lines: string[] = [];
  for (const key of ['k1', 'k2', 'k3'])
    lines = await stage.gate.record(async () => {
      await publish(ptk, key, stage);
      stage.gate.mark(resolvedMark);
    });
  return lines;
};

/**
 * Measures a `ptk.transaction` that publishes one message and makes one application write. `first`
 * says which of the two comes first.
 */
export const inTransaction = (first: 'statement' | 'publish', stream?: string) =>
  publishing((ptk, key, stage) =>
    ptk.transaction(async (transaction) => {
      if (first === 'statement') await stage.write(ptk, transaction);
      await ptk.publish('orders', { key, json: {}, ...(stream && { stream }) }, { transaction });
      if (first === 'publish') await stage.write(ptk, transaction);
    }),
  );
