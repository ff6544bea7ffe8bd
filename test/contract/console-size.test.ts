import { expect, test } from 'vitest';
import { consoleWorlds } from '../support/emulator-console.ts';
import { fill, pages, type Size } from '../support/full-console.ts';

const { open, time } = await consoleWorlds();

async function readsByPage(size: Size): Promise<Record<string, number>> {
  const { db, read } = open();
  await fill(db, size, time.nowMs());
  const costs: Record<string, number> = {};
  for (const [name, page] of Object.entries(pages)) costs[name] = (await read(page)).reads;
  return costs;
}

test('no page reads more than 300 documents, and none reads more in a database that is twice as full', async () => {
  // A count costs one read for each 1,000 documents. Both sizes stay below that; the nightly test goes beyond the limit of counts.
  const costs = await readsByPage({ streams: 450, parked: 450, delayed: 450 });
  expect(await readsByPage({ streams: 900, parked: 900, delayed: 900 })).toEqual(costs);
  expect(Object.entries(costs).filter(([, reads]) => reads > 300)).toEqual([]);
  // Each list is full, or this would tell nothing.
  expect(costs).toMatchObject({ 'Delayed, two pages': 2 * 51, Outbox: 53, 'Outbox, dead': 51 });
  expect(costs.Now).toBeGreaterThan(100);
});
