import { expect, test } from 'vitest';
import { consoleWorlds } from '../support/emulator-console.ts';
import { documentsOf, pages } from '../support/full-console.ts';

const { open, time } = await consoleWorlds();
/**
 * A tenth of what `npm run bench -- console` fills in, and more than the 10,000 documents at which
 * a count stops.
 */
const tenth = { streams: 10_000, parked: 100_000, delayed: 100_000 };

test('no page reads more than 300 documents, however full the database is', async () => {
  const { plant, read } = open();
  await plant(documentsOf(tenth, time.nowMs()));
  const costs: Record<string, number> = {};
  for (const [name, page] of Object.entries(pages)) costs[name] = (await read(page)).reads;
  expect(Object.entries(costs).filter(([, reads]) => reads > 300)).toEqual([]);
  // Each list is full, or this would tell nothing.
  expect(costs).toMatchObject({ 'Delayed, two pages': 2 * 52, Outbox: 53, 'Outbox, dead': 51 });
  expect(costs.Now).toBeGreaterThan(100);
}, 600_000);
