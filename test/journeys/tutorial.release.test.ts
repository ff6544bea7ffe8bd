import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { freePort } from '../../tools/scripts/servers/processes.ts';
import { installMs } from '../package/fresh-project.ts';
import { textOf } from '../rules/source.ts';
import { startPostgresServer } from '../support/servers/postgres-server.ts';
import { missingGrants } from '../terraform/grants-used.ts';
import { emptyProject } from './support/empty-project.ts';
import { builtClone } from './support/folders.ts';
import { section } from './support/page.ts';
import { checkOutput, type Step, stepsOf } from './support/steps.ts';
import { openTerminal, type Terminal, type TerminalPart } from './support/terminal.ts';

/** The only change to the pages is that their programs listen on free ports. */
async function pagesWithFreePorts() {
  const [service, proxy, pubsub, firestore, tasks] = await Promise.all(
    Array.from({ length: 5 }, () => freePort()),
  );
  const ports: Record<string, unknown> = { 3000: service, 5433: proxy, 8085: pubsub };
  const flags = `--pubsub-port ${pubsub} --firestore-port ${firestore} --tasks-port ${tasks}`;
  const read = (path: string) =>
    textOf(path)
      .replace(/\b(3000|5433|8085)\b/g, (port) => String(ports[port]))
      .replace(/npx pubsub-toolkit emulator( env)?/g, `$& ${flags}`);
  return { page: read('docs/tutorial.md'), deploying: read('docs/deploying.md') };
}

async function localPostgres(): Promise<TerminalPart> {
  const { url, stop } = await startPostgresServer();
  onTestFinished(stop);
  const { hostname, port, username, password } = new URL(url);
  return { env: { PGHOST: hostname, PGPORT: port, PGUSER: username, PGPASSWORD: password } };
}

const eventually = (read: () => string | Promise<string>, printed: string) =>
  vi.waitFor(async () => checkOutput(await read(), printed), { timeout: 90_000, interval: 1_000 });

/** Does what the paragraph before each block says, and compares the output with the page. */
async function follow(steps: readonly Step[], terminal: Terminal, open: () => Promise<Terminal>) {
  const programs: ReturnType<Terminal['start']>[] = [];
  const latestLog = () => programs.at(-1)?.output() ?? '';
  for (const { instruction, language, code, output } of steps) {
    const [, file] = /Save .*? as `(.+?)`/.exec(instruction) ?? [];
    if (file) await terminal.save(file, code);
    else if (instruction.includes('terminal shows')) await eventually(latestLog, code);
    else if (language !== 'sh' || !output)
      throw new Error(`This block is neither a file nor a command with its output:\n${code}`);
    else if (instruction.includes('in another terminal')) {
      programs.push((await open()).start(code));
      await eventually(latestLog, output);
    } else if (instruction.includes('Check ')) await eventually(() => terminal.run(code), output);
    else {
      const actual = await terminal.run(code);
      checkOutput(actual, output);
      // Checks the output for warnings, because neither `doctor` nor Terraform fails on a warning.
      expect(actual).not.toMatch(/^ *warning {2}|│.*Warning: /m);
    }
  }
  return programs;
}

test('the tutorial and the deployment guide lead from an empty folder and project to a deployed service with the printed output, and the clean-up leaves nothing', {
  timeout: installMs,
}, async () => {
  const { page, deploying } = await pagesWithFreePorts();
  expect(page).not.toContain('internals/');
  const cloudSteps = stepsOf(deploying).filter(({ heading }) => /^(\d|Clean up)/.test(heading));
  const steps = [...stepsOf(page), ...cloudSteps];
  const stepsBefore = (start: string) =>
    steps.splice(
      0,
      steps.findIndex(({ heading }) => heading.startsWith(start)),
    );
  const clone = builtClone();
  const shop = { folder: join(clone.folder, '../shop'), env: { no_proxy: '127.0.0.1' } };

  const postgres = await localPostgres();
  const openLocal = () => openTerminal(postgres, shop);
  const local = await openTerminal(postgres, shop, clone);
  const programs = await follow(stepsBefore('8.'), local, openLocal);
  const [consoleUrl] = /(?<=Open <).+?(?=>)/.exec(page) ?? [];
  const consolePage = async (path: string) => (await fetch(consoleUrl + path)).text();
  expect(await consolePage('')).toMatch(/billing.*expiry/s);
  expect(await consolePage('delayed')).toContain('timeouts/order-3');
  for (const program of programs.reverse()) await program.stop('SIGINT');
  await follow(stepsBefore('1. Enable'), local, openLocal);

  // The tutorial invites the reader to move the insert out of the transaction, and to see its test
  // fail.
  const original = await local.run('cat shop.ts');
  await local.save('shop.ts', original.replace('tx.insert(invoices)', 'db.insert(invoices)'));
  const { output } = await local.attempt('node --test --test-name-pattern="one invoice"');
  checkOutput(output, '✖ a paid order gets one invoice …\n+ invoices: 2,');
  await local.save('shop.ts', original);

  const project = await emptyProject();
  const { stage, emulator, hosting } = project;
  const openCloud = () => openTerminal(project, hosting, shop);
  const cloud = await openCloud();
  await cloud.run(section('docs/deploying.md', 'Prepare the project').block('sh'));
  await cloud.save('grants.sql', section('docs/postgres.md', 'Grant access').block('sql'));
  await follow(stepsBefore('Clean up'), cloud, openCloud);
  expect(await stage.fire('shop-work')).toMatchObject({ status: 200 });
  const backlog = (name: string) =>
    emulator.pubsub.backlog(`projects/my-project/subscriptions/${name}`);
  await expect
    .poll(() => ['billing', 'expiry', 'shop-dead-letter'].map(backlog))
    .toEqual([0, 0, 0]);
  expect(missingGrants(stage)).toEqual([]);
  await expect(cloud.run('psql "$DATABASE_URL" -c "DROP TABLE orders"')).rejects.toThrow(
    'must be owner',
  );

  await follow(steps, cloud, openCloud);
  expect([...stage.cloud.all(), ...hosting.remaining()]).toEqual([]);
});
