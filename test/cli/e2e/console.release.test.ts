import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/connect/connect.ts';
import { type Emulator, startEmulator } from '../../../src/emulator/server.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { useBrowser } from '../../support/clients/browser.ts';
import { fetchPage } from '../../support/clients/plain-page.ts';
import { longProbe } from '../../support/data/long-probe.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import {
  databaseEnvironment,
  databaseOptions,
  onPostgres,
} from '../../support/databases/database-under-test.ts';
import { openNetwork } from '../../support/servers/network.ts';

const open = useBrowser();
const root = fileURLToPath(new URL('../../../', import.meta.url));
let emulator: Emulator;
beforeAll(async () => {
  emulator = await startEmulator();
});
afterAll(() => emulator.close());

/** Starts the built `console` command. Resolves to the process and its first line of output. */
async function start(args: readonly string[], env: Readonly<Record<string, string>> = {}) {
  const project = env.GOOGLE_CLOUD_PROJECT ?? newProjectId();
  const child = spawn(
    process.execPath,
    ['dist/src/cli/main.js', 'console', '--port', '0', ...args],
    {
      cwd: root,
      env: {
        PATH: process.env.PATH,
        ...longProbe,
        NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE,
        GOOGLE_CLOUD_PROJECT: project,
        ...databaseEnvironment(project),
        // Without `STORE`, the console would not create the schema.
        ...(onPostgres && { STORE: 'postgres' }),
        ...emulator.env,
        ...env,
      },
      stdio: ['ignore', 'pipe', 'inherit'],
    },
  );
  onTestFinished(() => void child.kill('SIGKILL'));
  const [line] = (await once(createInterface({ input: child.stdout }), 'line')) as [string];
  return { child, line };
}

test('console prints its address, serves the overview, and exits with 0 on SIGTERM', async () => {
  const { child, line } = await start([]);
  expect(line).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/ {2}with actions$/);
  expect((await fetchPage(line.split(' ')[0] ?? '')).texts('main')).toEqual([
    expect.stringContaining('No problems found in what was checked.'),
  ]);
  child.kill('SIGTERM');
  expect(await once(child, 'exit')).toEqual([0, null]);
});

test('the overview shows the project, its problems and working links to the other pages', async () => {
  const projectId = newProjectId();
  const ptk = await connect({ projectId, emulator, log: silentLog, ...databaseOptions(projectId) });
  onTestFinished(() => ptk.close());
  const refused = () => Promise.reject(new RangeError('the card 4242 is refused'));
  await ptk.subscribe('billing', refused, {
    topic: 'orders',
    retry: { attempts: 1 },
    fifo: { holdMs: 0 },
  });
  await ptk.publish('orders', { stream: 'order-17', key: '1', text: '1' });
  await expect.poll(() => ptk.streams.blocked()).toHaveLength(1);

  const { line } = await start([], { GOOGLE_CLOUD_PROJECT: projectId });
  const page = await open(line.split(' ')[0] ?? '');
  expect(await page.title()).toBe(`Overview · ${projectId}`);
  expect(await page.locator('.place, .why p').allInnerTexts()).toEqual([
    `Emulator ${projectId}${onPostgres ? ` / Postgres ${databaseEnvironment(projectId).DATABASE_SCHEMA}` : ''}`,
    'Blocked streams 1',
  ]);
  const place = String.raw`RangeError at e2e/console\.release\.test\.ts:\d+`;
  expect(await page.locator('.why tbody tr').allInnerTexts()).toEqual([
    expect.stringMatching(`^blocked\torder-17\tbilling\t.*\n${place}\t`),
  ]);
  expect(await page.locator('#foot > span').getAttribute('title')).toMatch(
    onPostgres ? /^\d+ rows read$/ : /^\d+ documents read$/,
  );
  // The stylesheet and the script have loaded too.
  expect(await page.locator('header').evaluate((header) => getComputedStyle(header).display)).toBe(
    'flex',
  );
  expect(await page.getByRole('button', { name: 'Live' }).isVisible()).toBe(true);
  const links = await page
    .locator('nav a')
    .evaluateAll((all) =>
      all.map((link) => ({ name: link.textContent, href: (link as HTMLAnchorElement).href })),
    );
  expect(links.map(({ name }) => name)).toEqual([
    'Overview',
    'Failures',
    'Dead letters',
    'Streams 1',
    'Delayed',
    'Outbox',
    'Message',
  ]);
  for (const { name, href } of links)
    expect([name, (await page.goto(href))?.status()]).toEqual([name, 200]);
  expect(page.faults).toEqual({ dialogs: [], errors: [], strangers: [] });
});

// This test is slow, because it waits for the database clients to time out.
test('console starts without a reachable database, and pages report the outage with 503', async () => {
  const network = await openNetwork();
  onTestFinished(() => network.close());
  await network.cut();
  const { line } = await start(
    ['--json', '--read-only'],
    onPostgres
      ? { DATABASE_URL: `postgres://127.0.0.1:${network.port}/shop` }
      : { FIRESTORE_EMULATOR_HOST: `127.0.0.1:${network.port}` },
  );
  const { console: told, place } = JSON.parse(line);
  expect(place.database.kind).toBe(onPostgres ? 'Postgres' : 'Firestore');
  expect(told).toEqual({ url: expect.any(String), access: 'read' });
  const response = await fetch(told.url);
  expect([response.status, await response.text()]).toEqual([
    503,
    expect.stringContaining(onPostgres ? 'Postgres: ' : 'This could not be read'),
  ]);
});
