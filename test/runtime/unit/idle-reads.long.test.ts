import { expect, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const dayMs = 86_400_000;

const subscribe = (ptk: Toolkit, count: number) =>
  Promise.all(
    Array.from({ length: count }, (_, index) => ptk.subscribe(`orders-${index}`, () => {})),
  );

const subscribeAndDelay = async (ptk: Toolkit, stream?: string) => {
  await subscribe(ptk, 1);
  await ptk.publish('orders-0', { text: 'later', delayMs: 2 * dayMs, ...(stream && { stream }) });
};

const parkBehindDelay = async (ptk: Toolkit, count: number) => {
  await subscribeAndDelay(ptk, 's');
  for (let index = 0; index < count; index++)
    await ptk.publish('orders-0', { text: 'behind', stream: 's' });
};

const uses: [string, number, (ptk: Toolkit) => Promise<unknown>][] = [
  ['only publishes', 290, (ptk) => ptk.publish('orders-0', { text: 'a', stream: 's' })],
  ['has one subscription', 390, (ptk) => subscribe(ptk, 1)],
  ['has one subscription and a delayed message', 390, subscribeAndDelay],
  ['has 10 subscriptions', 390, (ptk) => subscribe(ptk, 10)],
  ['has one message parked behind a delayed one', 3_700, (ptk) => parkBehindDelay(ptk, 1)],
  ['has three messages parked behind a delayed one', 13_000, (ptk) => parkBehindDelay(ptk, 3)],
];

// docs/internals/cost-model.md states these figures.
test.each(uses)('an idle process that %s reads up to %i documents a day', async (_, reads, use) => {
  const { start, settled, advance } = virtualService();
  const idle = start();
  await settled(use(idle.ptk));
  // Polls back off during the first hour.
  await advance(3_600_000);
  idle.reads = 0;
  await advance(dayMs);
  expect(idle.reads).toBeLessThanOrEqual(reads);
  expect(idle.reads).toBeGreaterThan(reads * 0.95);
});
