import { once } from 'node:events';
import { createServer, get } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text as bodyOf } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { startDev } from '../../support/processes/dev.ts';
import { endNotRun } from '../../support/runner/not-run.ts';
import { refusingAddress } from '../../support/servers/refusing-port.ts';

const nobody = await refusingAddress();

test('dev --host listens there, warns, and calls a plain HTTP sink on another host without a proxy', async () => {
  if (process.platform === 'darwin')
    endNotRun('needs the loopback addresses 127.0.0.2 and 127.0.0.3');
  const sink = createServer((_, response) => response.writeHead(204).end());
  await once(sink.listen(0, '127.0.0.3'), 'listening');
  onTestFinished(() => void sink.close().closeAllConnections());
  const url = `http://127.0.0.3:${(sink.address() as AddressInfo).port}/?a=b,http://localhost`;
  const dev = await startDev(['--host=127.0.0.2', `--route=orders=${url}`], {
    NODE_USE_ENV_PROXY: '1',
    http_proxy: `http://${nobody}`,
  });
  for (const service of ['PUBSUB', 'FIRESTORE', 'CLOUD_TASKS'])
    expect(dev.env[`${service}_EMULATOR_HOST`]).toMatch(/^127\.0\.0\.2:/);

  await dev.publish('orders', 'x', { 'ptk-key': 'now' });
  await dev.publish('ptk-delayed', 'x', { 'ptk-key': 'later', 'ptk-delay-ms': '500' });
  for (const text of ['delivered key=now', 'delivered key=later'])
    await expect.poll(dev.output).toContain(text);
  expect(dev.output()).toContain('dev has no authentication');
  expect(dev.output()).toContain('if you meant two routes, repeat --route');
  const page = await fetch(String(/# web console: (\S+)/.exec(dev.output())?.[1]));
  expect(await page.text()).toContain('ptk-route-orders');

  // The advice in each error must not mention an option that the `dev` command does not have.
  for (const [path, host, advice] of [
    ['/v1/projects/local/topics', 'dev.example', /not allowed; call dev by its IP address/],
    ['/console/', 'dev', /open this console at http:\/\/127\.0\.0\.2:\d+\/console\/\n$/],
  ] as const) {
    const url = `http://${dev.env.PUBSUB_EMULATOR_HOST}${path}`;
    const [response] = await once(get(url, { headers: { host } }), 'response');
    expect([response.statusCode, await bodyOf(response)]).toEqual([
      403,
      expect.stringMatching(advice),
    ]);
  }
});

test('without --host, dev does not warn, and names why a sink gave no answer', async () => {
  const sink = createServer((request) => request.resume().on('end', () => request.socket.end()));
  await once(sink.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void sink.close().closeAllConnections());
  const { port } = sink.address() as AddressInfo;
  const dev = await startDev([`--route=orders=http://127.0.0.1:${port}/?token=secret`]);
  await dev.publish('orders', 'x', { 'ptk-key': 'one' });
  await expect.poll(dev.output).toMatch(/failed code=UND_ERR_SOCKET .* reason=.*other side closed/);
  expect(dev.env.PUBSUB_EMULATOR_HOST).toMatch(/^127\.0\.0\.1:/);
  expect(dev.output()).not.toMatch(/authentication|secret/);
});
