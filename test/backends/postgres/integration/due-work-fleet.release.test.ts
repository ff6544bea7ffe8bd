import { afterAll, expect, test } from 'vitest';
import { retry } from '../../../../src/entry/index.ts';
import { dropSchemas } from '../../../support/databases/postgres-schemas.ts';
import { emptyStore } from '../../../support/databases/postgres-stores.ts';
import { virtualService } from '../../../support/setups/memory-runtimes.ts';
import { virtualPostgres } from '../support/virtual-postgres.ts';

afterAll(dropSchemas);

const [count, gapMs, delayMs, periodMs] = [70, 300, 5_000, 30_000];

/**
 * Measures the SQL reads per message, after subtracting the polls of an equally long idle period.
 */
async function readsPerMessage(workers: number) {
  const { openStore, idle, reads } = await virtualPostgres((await emptyStore()).schema);
  let [draws, deliveries] = [0, 0];
  const service = virtualService({
    openStore,
    route: (pulls) => deliveries++ % pulls,
    random: () => (++draws * 0.618034) % 1,
  });
  const advance = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += 50) await service.advance(50).then(idle);
  };
  const [postponed, done] = [new Set<string>(), new Set<string>()];
  const handle = ({ key = '' }) => {
    if (key.startsWith('delay') || postponed.has(key)) return void done.add(key);
    postponed.add(key);
    return retry({ delayMs });
  };
  const { ptk } = service.start({ queues: [], relay: false });
  for (let started = 0; started < workers; started++) {
    const subscribing = service.start({ queues: [] }).ptk.subscribe('orders', handle);
    await advance(500);
    await subscribing;
  }
  const readsOf = async (kind?: 'retry' | 'delay') => {
    const before = reads();
    for (let sent = 0; sent < count; sent++) {
      if (kind)
        void ptk.publish('orders', {
          key: kind + sent,
          text: '',
          ...(kind === 'delay' && { delayMs }),
        });
      await advance(gapMs);
    }
    await advance(periodMs - count * gapMs);
    return (reads() - before) / count;
  };
  await advance(3 * periodMs);
  const polls = await readsOf();
  const costs = {
    polls,
    retry: (await readsOf('retry')) - polls,
    delay: (await readsOf('delay')) - polls,
  };
  expect(done.size).toBe(2 * count);
  return costs;
}

test('a retry or delay costs 36 workers at most twice the reads of one worker', async () => {
  const [one, many] = [await readsPerMessage(1), await readsPerMessage(36)];
  console.log(JSON.stringify({ one, many }));
  expect(many.retry).toBeLessThanOrEqual(2 * one.retry);
  expect(many.delay).toBeLessThanOrEqual(2 * one.delay);
}, 180_000);
