import { createServer } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { openToolkit } from '../../src/connect/open.ts';
import { freePort } from '../../tools/scripts/servers/processes.ts';
import { runInProcess } from '../support/processes/command.ts';
import { startNode } from '../support/processes/node-process.ts';
import { refusingAddress } from '../support/servers/refusing-port.ts';
import { installed } from './installed.ts';

const nobody = await refusingAddress();

/** A shell that is set up for another deployment. */
const shell = {
  METADATA_SERVER_DETECTION: 'none',
  GOOGLE_CLOUD_PROJECT: 'shop',
  GOOGLE_APPLICATION_CREDENTIALS: 'missing.json',
  PUBSUB_EMULATOR_HOST: nobody,
  FIRESTORE_EMULATOR_HOST: nobody,
  FIRESTORE_DATABASE: 'shop',
  STORE: 'postgres',
  DATABASE_URL: `postgres://${nobody}/shop`,
  grpc_proxy: `http://${nobody}`,
};

function startDev(cwd: string, ...flags: string[]) {
  const lines: string[] = [];
  const command = join(cwd, 'node_modules/pubsub-toolkit/dist/src/cli/main.js');
  const ports = ['--pubsub-port=0', '--firestore-port=0', '--tasks-port=0'];
  const args = [command, 'dev', ...ports, '--data-dir=data', ...flags];
  const { child, ended } = startNode({ args, env: shell, cwd }, (line) => lines.push(line));
  const stop = (signal: NodeJS.Signals) => {
    child.kill(signal);
    return ended;
  };
  onTestFinished(async () => void (await stop('SIGKILL')));
  const prints = (text: string) => expect.poll(() => lines.join('\n')).toContain(text);
  return { lines, prints, stop };
}

async function post(url: string, body: string) {
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(url, { method: 'POST', headers, body });
  expect(response.status, await response.text()).toBe(200);
}

test('dev runs without optional packages, and loses nothing to a late sink, a kill or changed routes', {
  timeout: 600_000,
}, async () => {
  const optional = ['express', '@google-cloud/functions-framework', 'pg', 'redis', 'ioredis'];
  const folder = installed('newest', optional);
  const port = await freePort();
  const route = (path: string) => `--route=orders=http://127.0.0.1:${port}${path}`;
  const calls: Record<string, string[]> = { '/billing': [], '/mail': [] };
  const sink = createServer(async (request, response) => {
    const { message } = Object(await json(request));
    const key = message.attributes['ptk-key'];
    const keys = calls[String(request.url).replace('?v=2', '')] ?? [];
    const isRepeat = keys.includes(key);
    keys.push(key);
    if (key === 'hung' && request.url === '/mail?v=2') return;
    response.writeHead(key === 'later' && !isRepeat ? 500 : 204).end();
  });
  onTestFinished(() => void sink.close().closeAllConnections());

  // The printed curl line publishes while nothing listens.
  const first = startDev(folder, route('/billing'), route('/mail'));
  await first.prints('# ready');
  const [, url = '', body = ''] = /^curl (\S+) .* -d '(.*)'$/m.exec(first.lines.join('\n')) ?? [];
  await post(url, body);
  await first.prints('ptk-route-orders waiting');
  await first.prints('ptk-route-orders-2 waiting');
  const exports = first.lines.join('\n').matchAll(/^export (\w+)='?(.*?)'?$/gm);
  const printed = Object.fromEntries([...exports].map(([, name, value]) => [name, value]));
  await expect
    .poll(() => runInProcess(['doctor'], printed))
    .toEqual([1, expect.stringMatching(/ECONNREFUSED.*\n.*The sink gave no answer/)]);
  sink.listen(port, '127.0.0.1');
  for (const name of ['orders', 'orders-2'])
    await first.prints(`ptk-route-${name} delivered key=order-1/paid orderingKey=order-1 attempt=`);
  expect(await first.stop('SIGINT')).toEqual({ code: 0, signal: null });

  // Restarts `dev` without the route to `/billing`, and with a changed URL for `/mail`.
  const second = startDev(folder, '--json', route('/mail?v=2'));
  await second.prints('a route that was not given');
  await second.prints('{"dev":');
  const { dev } = JSON.parse(second.lines.find((line) => !line.includes('"severity"')) ?? '');
  expect(Object.keys(dev)).toEqual(['project', 'env', 'console']);
  const topics = `http://${dev.env.PUBSUB_EMULATOR_HOST}/v1/projects/${dev.project}/topics`;
  await post(`${topics}/orders:publish`, body);
  const attributes = { 'ptk-key': 'later', 'ptk-delay-ms': '3000', 'ptk-target': 'orders' };
  await post(`${topics}/ptk-delayed:publish`, JSON.stringify({ messages: [{ attributes }] }));
  const environment = { ...shell, ...dev.env };
  const ptk = await openToolkit({}, environment);
  await ptk
    .publish('orders', { data: 'secret', key: 'reminder', delayMs: 3_000 })
    .finally(ptk.close);
  await second.prints('"outcome":"failed","code":"HTTP_500","key":"later"');
  for (const key of ['later', 'reminder'])
    await second.prints(
      `"route":"ptk-route-orders-2","topic":"orders","outcome":"delivered","key":"${key}"`,
    );
  expect(await (await fetch(dev.console)).text()).toContain('ptk-route-orders-2');
  expect(await runInProcess(['doctor'], environment)).toEqual([
    0,
    expect.stringContaining('service of ptk-route-orders-2'),
  ]);
  expect(second.lines.join()).not.toContain('secret');
  expect(calls['/billing']).toEqual(['order-1/paid']);
  const hung = { attributes: { 'ptk-key': 'hung' } };
  await post(`${topics}/orders:publish`, JSON.stringify({ messages: [hung] }));
  await expect.poll(() => calls['/mail']).toContain('hung');
  await second.stop('SIGKILL');

  const third = startDev(folder, route('/mail'), route('/billing'));
  for (const key of ['later', 'reminder', 'hung'])
    await third.prints(`ptk-route-orders delivered key=${key}`);
  await third.prints('ptk-route-orders-2 delivered key=hung');
  expect(await third.stop('SIGTERM')).toEqual({ code: 0, signal: null });
  const expected = ['hung', 'later', 'later', 'order-1/paid', 'reminder'];
  expect(calls['/billing']?.toSorted()).toEqual(expected);
  expect(calls['/mail']?.toSorted()).toEqual(['hung', ...expected]);
});
