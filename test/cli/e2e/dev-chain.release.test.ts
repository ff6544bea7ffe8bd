import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { createClient } from 'redis';
import { expect, onTestFinished, test } from 'vitest';
import { serveOnLoopback } from '../../../src/runtime/context/loopback-server.ts';
import { root } from '../../rules/source.ts';
import { runInProcess } from '../../support/processes/command.ts';
import { startDev } from '../../support/processes/dev.ts';
import { startRedisServer } from '../../support/servers/redis-server.ts';
import { refusingAddress } from '../../support/servers/refusing-port.ts';

const nobody = await refusingAddress();

test('the keys in Redis last as long as the data folder, and a killed chain finishes its work', {
  timeout: 300_000,
}, async () => {
  const redis = await startRedisServer('--requirepass', 'hunter2');
  onTestFinished(redis.kill);
  const calls: string[] = [];
  const service = await serveOnLoopback(async (request, response) => {
    const key = Object(await json(request)).message.attributes['ptk-key'];
    if (request.url === '/') calls.push(key);
    response.writeHead(204).end();
  });
  onTestFinished(service.close);
  const dataDir = mkdtempSync(join(tmpdir(), 'ptk-dev-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  const REDIS_URL = redis.url.replace('//', '//:hunter2@');
  const start = (url: string, ...flags: string[]) =>
    startDev([`--chain=${url}`, `--route=ptk-dedup-out=${service.url}/audit`, ...flags], {
      REDIS_URL,
    });
  const epoch = String(Date.now() + 3_600_000);
  const step = (key: string, seq: number) => ({
    'ptk-key': key,
    'ptk-stream': 'sales',
    'ptk-seq': String(seq),
    'ptk-epoch': epoch,
  });
  const prefixOf = (output: string) => /with the prefix (\S+)/.exec(output)?.[1];

  const first = await start(`http://${nobody}`, `--data-dir=${dataDir}`);
  await first.publish('ptk-delayed', 'x', step('extract', 1));
  await expect.poll(first.output).toContain('ptk-fifo waiting');
  await first.publish('ptk-delayed', 'x', { ...step('load', 2), 'ptk-delay-ms': '2000' });
  await first.publish('ptk-delayed', 'x', step('announce', 3));
  await first.stop('SIGKILL');

  const second = await start(service.url, `--data-dir=${dataDir}`);
  await expect.poll(() => calls).toEqual(['extract', 'load', 'announce']);
  const client = await createClient({ url: REDIS_URL }).connect();
  const keys = await client
    .keys(`${prefixOf(second.output())}ptk:dedup:ptk-dedup:*`)
    .finally(() => client.destroy());
  expect(keys).toHaveLength(3);
  expect(prefixOf(second.output())).toBe(prefixOf(first.output()));
  expect(await second.stop('SIGINT')).toEqual({ code: 0, signal: null });

  const third = await start(service.url);
  await third.publish('ptk-delayed', 'x', step('extract', 1));
  for (const name of ['ptk-fifo', 'ptk-route-ptk-dedup-out'])
    await expect.poll(third.output).toContain(`${name} delivered key=extract`);
  expect(await runInProcess(['doctor'], third.env)).toEqual([0, expect.any(String)]);
  expect(third.output()).not.toMatch(/hunter2| (warn|error) /);
});

test('dev names the cause if Redis is unusable, without its password', async () => {
  const redis = await startRedisServer('--maxmemory-policy', 'allkeys-lru', '--maxmemory', '64mb');
  onTestFinished(redis.kill);
  const ports = ['--pubsub-port=0', '--firestore-port=0', '--tasks-port=0'];
  const args = [join(root, 'dist/src/cli/main.js'), 'dev', `--chain=http://${nobody}`, ...ports];
  for (const [REDIS_URL, cause] of [
    [`redis://:hunter2@${nobody}`, `Redis at ${nobody} cannot be used: connect ECONNREFUSED`],
    ['redis://:hunter2@[', 'REDIS_URL must be a valid URL'],
    [redis.url, 'Set maxmemory-policy to noeviction'],
  ]) {
    const options = { env: { REDIS_URL }, encoding: 'utf8', timeout: 50_000 } as const;
    const { status, stderr } = spawnSync(process.execPath, args, options);
    expect([status, stderr]).toEqual([2, expect.stringContaining(String(cause))]);
    expect(stderr).not.toContain('hunter2');
  }
});
