import type pg from 'pg';
import type { Toolkit } from '../../../src/connect/api.ts';
import { retry } from '../../../src/entry/index.ts';

export const consumers = ['inbox', 'lease'] as const;
const streams = 20;
/**
 * Of every ten messages, six have a stream and three have none. One is delayed, and one is retried.
 */
const perTransaction = 10;
const transactionsAtOnce = 4;

/**
 * Subscribes with and without a transaction.
 * @returns a function that publishes messages in transactions, and resolves once both handlers have
 *   handled every message
 */
export async function startTraffic(
  ptk: Toolkit<pg.PoolClient>,
): Promise<(count: number) => Promise<void>> {
  const retried = new Set<string>();
  let left = new Set<string>();
  let onDone = () => {};
  let sent = 0;
  for (const name of consumers) {
    const handle = ({
      key,
      attributes,
    }: {
      key: string;
      attributes: Readonly<Record<string, string>>;
    }) => {
      const id = `${name} ${key}`;
      if (attributes.retry && retried.size < retried.add(id).size) return retry({ delayMs: 1 });
      if (left.delete(id) && left.size === 0) onDone();
      return undefined;
    };
    await ptk.subscribe(name, handle, { topic: 'orders', transaction: name === 'inbox' });
  }

  const messagesOf = (transaction: number) =>
    Array.from({ length: perTransaction }, (_, index) => ({
      key: `${transaction}-${index}`,
      text: 'x'.repeat(100),
      ...(index < 6 && { stream: `stream-${transaction % streams}` }),
      ...(index === 8 && { attributes: { retry: 'once' } }),
      ...(index === 9 && { delayMs: 1 }),
    }));

  return async (count) => {
    const groups = Array.from({ length: count / perTransaction }, () => messagesOf(sent++));
    const { promise, resolve } = Promise.withResolvers<void>();
    [left, onDone] = [
      new Set(groups.flat().flatMap(({ key }) => consumers.map((name) => `${name} ${key}`))),
      resolve,
    ];
    const next = groups.values();
    const lane = async () => {
      for (const group of next)
        await ptk.transaction((transaction) => ptk.publish('orders', group, { transaction }));
    };
    await Promise.all([promise, ...Array.from({ length: transactionsAtOnce }, lane)]);
  };
}
