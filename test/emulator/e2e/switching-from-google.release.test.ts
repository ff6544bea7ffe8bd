import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { freePort } from '../../../tools/scripts/servers/processes.ts';

const example = (file: string) => readFileSync(`examples/change-over/${file}`, 'utf8');

/**
 * Runs a script with the built command, on loopback and on free ports, beside a
 * `firestore.indexes.json`.
 */
async function printedBy(script: string): Promise<string> {
  const [pubsub, firestore] = [await freePort(), await freePort()];
  const ports = `--pubsub-port ${pubsub} --firestore-port ${firestore} --tasks-port 0`;
  const here = script
    .replace(/:(8085|8080)\b/g, (_, port) => `:${port === '8085' ? pubsub : firestore}`)
    .replace(
      /(?:npx |node_modules\/\.bin\/)pubsub-toolkit (emulator(?: env)?)/g,
      `"${process.execPath}" "${resolve('dist/src/cli/main.js')}" $1 ${ports}`,
    )
    .replace('0.0.0.0', '127.0.0.1');
  const env = { PATH: process.env.PATH, NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE };
  return (
    await promisify(execFile)('sh', ['-ec', `trap 'kill $!' EXIT\n${here}`], {
      cwd: 'terraform',
      env,
    })
  ).stdout;
}

test('the example for gcloud users creates a topic with curl', async () => {
  expect(await printedBy(example('gcloud.sh'))).toContain(
    'ready\n{"name":"projects/shop/topics/orders"',
  );
});

test('the example for Firebase users clears the database', async () => {
  expect(await printedBy(example('firebase.sh'))).toContain('ready\n{}');
});

test('the compose file’s command passes its health check, and accepts the service’s host name', async () => {
  const [command, check] = ['command', 'test'].map(
    (key) => new RegExp(`${key}: (.+)`).exec(example('compose.yaml'))?.[1],
  );
  const asked = 'curl -fs -H "Host: emulator" localhost:8085/v1/projects/shop/topics';
  expect(
    await printedBy(
      `${command} &\n${check} --retry 60 --retry-delay 1 --retry-all-errors\n${asked}`,
    ),
  ).toContain('ready\n{}');
});
