import { expect, test } from 'vitest';
import { documentsOf, pages } from '../../support/data/full-console.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { consoleWorlds } from '../../support/setups/emulator-console.ts';

const { open, time } = await consoleWorlds();
/** Both sizes exceed the 10,000 documents at which a count stops. */
const size = searchSize({
  usual: { streams: 1_000, parked: 11_000, delayed: 11_000 },
  search: { streams: 10_000, parked: 100_000, delayed: 100_000 },
});

test('no page reads more than 300 documents, however full the database is', async () => {
  const { plant, read } = open();
  await plant(documentsOf(size, time.nowMs()));
  const costs: Record<string, number> = {};
  for (const [name, page] of Object.entries(pages)) costs[name] = (await read(page)).reads;
  expect(Object.entries(costs).filter(([, reads]) => reads > 300)).toEqual([]);
  // Checks that each list is full. Otherwise the limit on reads would prove nothing.
  expect(costs).toMatchObject({ 'Delayed, two pages': 2 * 52, Outbox: 53, 'Outbox, dead': 51 });
  expect(costs.Now).toBeGreaterThan(100);
}, 600_000);
