import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { startEmulator } from '../../../src/entry/emulator.ts';
import { longProbe } from '../../support/data/long-probe.ts';
import { searchSize } from '../../support/runner/seed.ts';

const urlOf = (path: string) => new URL(path, import.meta.url);
const app = `
  import { connect } from '${urlOf('../../../src/connect/connect.ts')}';
  import { openConnection } from '${urlOf('../../../src/console/connection.ts')}';
  const ptk = await connect();
  const { promise, resolve } = Promise.withResolvers();
  await ptk.subscribe('billing', (message) => resolve(message.text()), { topic: 'orders' });
  await ptk.publish('orders', { text: 'delivered', stream: 'order-17', delayMs: 1 });
  console.log(await promise);
  await ptk.close();
  const { pubsub, runtime, place } = await openConnection({ environment: process.env, log: console });
  console.log(place.kind, (await pubsub.topic('orders').exists())[0]);
  await runtime.close();`;

test.concurrent.for(searchSize({ usual: ['newest'], search: ['newest', 'oldest'] }))(
  'an emulator at a host name needs no credentials with the %s clients',
  { timeout: 300_000 },
  async (CLIENTS, { onTestFinished }) => {
    const emulator = await startEmulator({ allowedHosts: ['emulators.test'] });
    const lookups: unknown[] = [];
    const metadata = createServer((request, response) => {
      lookups.push(request.url);
      response.writeHead(404, { 'metadata-flavor': 'Google' }).end();
    });
    await once(metadata.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => emulator.close().then(() => void metadata.close()));
    const env = {
      ...Object.fromEntries(
        Object.entries(emulator.env).map(([name, value]) => [
          name,
          value.replace('127.0.0.1', 'emulators.test'),
        ]),
      ),
      // If the client searched for credentials, it would contact this test's own fake metadata
      // server.
      GCE_METADATA_HOST: `127.0.0.1:${(metadata.address() as AddressInfo).port}`,
      METADATA_SERVER_DETECTION: 'ping-only',
      ...longProbe,
      CLIENTS,
      NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE,
      GOOGLE_CLOUD_PROJECT: 'shop',
    };
    const node = async (...args: string[]) =>
      (
        await promisify(execFile)(
          process.execPath,
          ['--import', urlOf('../support/named-host.ts').href, ...args],
          { env },
        ).catch((error) => expect.unreachable(`${error.message}${error.stdout}`))
      ).stdout;
    expect(await node('--input-type=module', '-e', app)).toBe('delivered\nemulator true\n');
    expect(await node(fileURLToPath(urlOf('../../../src/cli/main.ts')), 'doctor')).toMatch(
      /nothing (is )?wrong/,
    );
    expect(lookups).toEqual([]);
  },
);
