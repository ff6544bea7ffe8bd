import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createClient } from 'redis';
import { expect, test } from 'vitest';
import { createDedup } from '../../src/low-level/dedup.ts';
import { redisRecordStore } from '../../src/shared/backends/redis/records.ts';
import { system } from '../../src/shared/core/time.ts';
import type { DedupRecord } from '../../src/shared/dedup/decide.ts';
import { silentLog, testMessage } from '../../src/testing/doubles.ts';
import { startRedisServer } from '../support/servers/redis-server.ts';
import { treeOfRepository } from './workspace.ts';

const textOf = (file: string) => readFileSync(join(treeOfRepository, file), 'utf8');
const [, said = ''] = /## Size of the cache\n(.*?)\n## /s.exec(textOf('README.md')) ?? [];
const numberIn = (pattern: RegExp) => Number(pattern.exec(said)?.[1]);
const gbOfOneMessageASecondForADay = numberIn(/× days × ([\d.]+)/);

test('a key takes as many bytes of a Redis as the README says, and its formula leaves a fifth free', async () => {
  const server = await startRedisServer();
  const asking = await createClient({ url: server.url }).connect();
  const usedBytes = async () => Number(/used_memory:(\d+)/.exec(await asking.info('memory'))?.[1]);
  /**
   * Handles messages on a new connection, because Redis keeps buffers for each connection's recent
   * requests.
   */
  const handled = async (from: number, count: number) => {
    const client = await createClient({ url: server.url }).connect();
    const store = redisRecordStore<DedupRecord>(client, 'ptk:dedup:');
    const handle = createDedup({ consumer: 'ptk-dedup', store, system, log: silentLog })(
      async () => {},
    );
    const { signal } = new AbortController();
    for (let n = 0; n < count; n += 100) {
      const ids = Array.from({ length: 100 }, (_, index) => String(1e15 + from + n + index));
      await Promise.all(ids.map((messageId) => handle(testMessage({ messageId }), { signal })));
    }
    client.destroy();
  };
  try {
    await handled(0, 100);
    const before = await usedBytes();
    const keys = 5_000;
    await handled(100, keys);
    expect(await asking.dbSize()).toBe(100 + keys);
    const bytesOfKey = async () => ((await usedBytes()) - before) / keys;
    await expect
      .poll(async () => Math.abs((await bytesOfKey()) / numberIn(/about (\d+) bytes/) - 1))
      .toBeLessThan(0.15);
    expect((await bytesOfKey()) * 86_400).toBeLessThan(0.85 * gbOfOneMessageASecondForADay * 1e9);
  } finally {
    asking.destroy();
    await server.kill();
  }
});

test('the README lists the node sizes that the plan uses, and the resulting message rates', () => {
  const [, table = ''] = /node_types_by_gb = \{(.*?)\}/s.exec(textOf('unused.tf')) ?? [];
  const known = [...table.matchAll(/"([\d.]+)"\s*= \[(.*)\]/g)].flatMap(([, gb, types = '']) =>
    [...types.matchAll(/\w+/g)].map(([type]) => [type, Number(gb)]),
  );
  const rows = [...said.matchAll(/^\| (`[A-Z].*) \| ([\d.]+) \| ([\d.]+) \|$/gm)];
  const told = rows.flatMap(([, types = '', gb]) =>
    [...types.matchAll(/`(\w+)`/g)].map(([, type]) => [type, Number(gb)]),
  );
  expect(Object.fromEntries(told)).toEqual(Object.fromEntries(known));
  expect(told).toHaveLength(10);
  for (const [, , gb, rate] of rows)
    expect(Math.floor((Number(gb) / 39 / gbOfOneMessageASecondForADay) * 10) / 10).toBe(
      Number(rate),
    );
});
