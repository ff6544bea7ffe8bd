import { expect } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import type { Queryable } from '../../../src/entry/postgres.ts';

export type InTransaction = (work: (transaction: Queryable) => Promise<void>) => Promise<unknown>;

/** Parses text that looks like a number or JSON. `007` cannot be restored from its result. */
export function parse(value: unknown): unknown {
  if (typeof value !== 'string') return value;
  if (/^\d+$/.test(value)) return BigInt(value);
  try {
    return JSON.parse(value);
  } catch {
    return value;
  }
}

/**
 * Publishes in two transactions, and checks that the messages arrive. The second transaction has to
 * read what the first stored: the stream's counter, outbox entries and delayed messages.
 */
export async function expectDelivery<Transaction>(
  ptk: Toolkit<Transaction>,
  inTransaction: InTransaction,
) {
  const handled: string[] = [];
  await ptk.subscribe(
    'orders',
    ({ key, attributes }) => void handled.push(`${key} ${attributes.order_id}`),
    { transaction: true },
  );
  const sequences: unknown[] = [];
  for (const round of [1, 2])
    await inTransaction(async (transaction) => {
      const publish = (key: string, more = {}) =>
        ptk.publish(
          'orders',
          { key, text: 'x', attributes: { order_id: '𝒳' }, ...more },
          { transaction: transaction as never },
        );
      await publish(`plain ${round}`);
      await publish(`ordered ${round}`, { orderingKey: 'k' });
      await publish('delayed', { id: '007', delayMs: round === 1 ? 3_600_000 : 1 });
      await publish(`large ${round}`, { text: 'x'.repeat(1_100_000), delayMs: 1 });
      sequences.push((await publish('repeated', { stream: '007' })).sequence);
      sequences.push((await publish(`later ${round}`, { stream: '007', delayMs: 1 })).sequence);
    });
  expect(sequences).toEqual([1, 2, 1, 3]);
  const keys = ['plain', 'ordered', 'large', 'later'].flatMap((key) => [`${key} 1`, `${key} 2`]);
  await expect
    .poll(() => handled.toSorted())
    .toEqual([...keys, 'delayed', 'repeated'].map((key) => `${key} 𝒳`).sort());
}
