import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { runCommand } from '../../support/processes/command.ts';
import { startNode } from '../../support/processes/node-process.ts';
import { hangMs } from '../../support/time/until.ts';

const main = join(import.meta.dirname, '../../../dist/src/cli/main.js');
const anyPorts = ['--pubsub-port=0', '--firestore-port=0', '--tasks-port=0'];
const email = 'app@shop.iam.gserviceaccount.com';

test('the built command serves the accounts of a file, has the shipped indexes, and prints the permissions when it ends', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'ptk-strict-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'accounts.json');
  writeFileSync(file, JSON.stringify([{ email, grants: [{ role: 'roles/datastore.viewer' }] }]));
  const lines: string[] = [];
  const args = [
    main,
    'emulator',
    ...anyPorts,
    '--strict',
    '--accounts',
    file,
    '--print-permissions',
  ];
  const { child, ended } = startNode({ args, env: {} }, (line) => lines.push(line));
  onTestFinished(() => void child.kill('SIGKILL'));
  const variables = await vi.waitUntil(
    () => lines.find((line) => line.startsWith(`# as ${email}: `)),
    hangMs,
  );
  const urlOf = (name: string) =>
    `http://${new RegExp(`${name}_EMULATOR_HOST='?([\\d.:]+)`).exec(variables)?.[1]}/v1/projects/shop`;

  expect((await fetch(`${urlOf('PUBSUB')}/topics/orders`, { method: 'PUT' })).status).toBe(403);
  const statusOf = async (collectionId: string) => {
    const orderBy = ['consumer', 'dueAt'].map((fieldPath) => ({ field: { fieldPath } }));
    const body = JSON.stringify({ structuredQuery: { from: [{ collectionId }], orderBy } });
    const request = { method: 'POST', body, headers: { 'content-type': 'application/json' } };
    return (await fetch(`${urlOf('FIRESTORE')}/databases/(default)/documents:runQuery`, request))
      .status;
  };
  expect([await statusOf('ptk-parked'), await statusOf('orders')]).toEqual([200, 400]);
  child.kill('SIGTERM');
  expect(await ended).toMatchObject({ code: 0 });
  expect(lines.slice(-3)).toEqual([
    `# used: ${email} datastore.entities.get projects/shop/databases/(default)`,
    `# used: ${email} datastore.entities.list projects/shop/databases/(default)`,
    `# denied: ${email} pubsub.topics.create projects/shop`,
  ]);
});

test('--print-permissions is refused without --strict', async () => {
  const [code, , stderr] = await runCommand(['emulator', ...anyPorts, '--print-permissions'], {});
  expect([code, stderr]).toEqual([
    2,
    expect.stringContaining('--print-permissions needs --strict'),
  ]);
});
