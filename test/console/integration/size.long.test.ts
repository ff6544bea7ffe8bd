import { expect, test } from 'vitest';
import { countedGroups } from '../../../src/console/reads/decide-problems.ts';
import { readProblems } from '../../../src/operator/diagnosis/read-problems.ts';
import { maxCounted } from '../../../src/operator/diagnosis/sources.ts';
import { readOverview } from '../../../src/operator/overview/read.ts';
import { readBadges } from '../../../src/operator/reports/badges.ts';
import { documentsOf, pages, type Size } from '../../support/data/full-console.ts';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import { newPool, schemaOf, testPool } from '../../support/databases/postgres-schemas.ts';
import { consoleWorlds } from '../../support/setups/emulator-console.ts';

const { open, time } = await consoleWorlds();

async function readsByPage(size: Size): Promise<Record<string, number>> {
  const { plant, read } = open();
  await plant(documentsOf(size, time.nowMs()));
  const costs: Record<string, number> = {};
  for (const [name, page] of Object.entries(pages)) costs[name] = (await read(page)).reads;
  return costs;
}

test('no page reads more than 300 documents, and none reads more in a database that is twice as full', async () => {
  // A count query costs one read for each 1,000 documents, and both sizes stay below 1,000.
  // size.release.test.ts covers sizes beyond the point at which the console stops counting.
  const costs = await readsByPage({ streams: 450, parked: 450, delayed: 450 });
  expect(await readsByPage({ streams: 900, parked: 900, delayed: 900 })).toEqual(costs);
  expect(Object.entries(costs).filter(([, reads]) => reads > 300)).toEqual([]);
  // Checks that each list is full. Otherwise the limit on reads would prove nothing.
  expect(costs).toMatchObject({
    'Delayed, two pages': 2 * (onPostgres ? 51 : 52),
    Outbox: onPostgres ? 52 : 53,
    'Outbox, dead': 51,
  });
  expect(costs.Retrying).toBeGreaterThan(80);
  expect(costs.Running).toBeGreaterThan(40);
  expect(costs.Now).toBeGreaterThan(100);
});

test('counts below 1,000 are exact, although the lists are shorter', async () => {
  const { plant, sources } = open();
  await plant(documentsOf({ streams: 25, parked: 25, delayed: 25, many: 24 }, time.nowMs()));
  const [badges, problems, overview] = await Promise.all([
    readBadges(sources),
    readProblems(sources),
    readOverview({ ...sources, consumers: ['idle'] }),
  ]);
  const exactly = (count: number) => ({ count, isMore: false });
  expect(badges).toMatchObject({
    blocked: exactly(24),
    unpublished: exactly(12),
    hung: exactly(24),
  });
  expect(overview.rows.map(({ name, running }) => [name, running])).toEqual([
    ['billing', exactly(24)],
    ['idle', exactly(0)],
  ]);
  expect(countedGroups(problems.groups, badges).slice(0, 2)).toMatchObject([
    { title: 'Blocked streams', total: exactly(24) },
    { title: 'Retrying messages', total: exactly(24) },
  ]);
});

type Plan = { readonly [name: string]: unknown; readonly Plans?: readonly Plan[] };

/** The most rows that any single scan in a Postgres query plan has visited. */
function rowsScanned({ Plans = [], ...node }: Plan): number {
  const visited =
    (Number(node['Actual Rows']) + Number(node['Rows Removed by Filter'] ?? 0)) *
    Number(node['Actual Loops']);
  return Math.max(
    'Relation Name' in node || 'Index Name' in node ? visited : 0,
    ...Plans.map(rowsScanned),
  );
}

// Postgres only: Firestore has no query plans, and a query there costs what it returns.
if (onPostgres)
  test('no query visits more rows than its limit, in tables that are far larger', async () => {
    const { plant, read, statements, projectId } = open();
    await plant(
      documentsOf({ streams: 3_000, parked: 21_000, delayed: 3_000, many: 3_000 }, time.nowMs()),
    );
    const tables = [
      'streams',
      'cursors',
      'parked',
      'delays',
      'outbox',
      'dedup',
      'duplicates',
      'lateness',
    ];
    await testPool().query(
      `analyze ${tables.map((table) => `${schemaOf(projectId)}.${table}`).join(', ')}`,
    );
    statements.length = 0;
    for (const page of Object.values(pages)) await read(page);
    expect(statements.length).toBeGreaterThan(50);
    // The LIMIT of a count query is close to the size of these tables, so the planner may prefer a
    // sort. Disabling sorts checks that an index exists for larger tables.
    const withoutSort = newPool({ options: '-c enable_sort=off' });
    const beyondLimit: [string, number][] = [];
    for (const { text, values } of statements) {
      const isCount = text.includes('count(*)');
      const { rows } = await (isCount ? withoutSort : testPool()).query(
        `explain (analyze, format json) ${text}`,
        values,
      );
      const scanned = rowsScanned(rows[0]['QUERY PLAN'][0].Plan);
      if (scanned > (isCount ? maxCounted + 1 : 300)) beyondLimit.push([text, scanned]);
    }
    expect(beyondLimit).toEqual([]);
  });
