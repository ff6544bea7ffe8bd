import { expect, test } from 'vitest';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import { gate } from '../../support/time/manual-system.ts';
import { numbered, sinkFunctions } from '../support/sink-functions.ts';

const { deployed, backlog } = sinkFunctions();
const megabyte = 1_000_000;

test('a route runs large retries and parked messages within its memory, and refuses an impossible push', async () => {
  const sizes = new Map<string, number>();
  const done: string[] = [];
  let [bytes, mostBytes, isUp] = [0, 0, false];
  const { publish, ptk, running, keys } = await deployed(
    'route',
    async (key) => {
      if (!isUp) return 503;
      bytes += sizes.get(key) ?? 0;
      mostBytes = Math.max(mostBytes, bytes);
      // Keeps this call busy for a while, so that other calls can overlap with it.
      for (let reads = 0; reads < 20; reads++) await ptk.deadLetters.count();
      bytes -= sizes.get(key) ?? 0;
      done.push(key);
      return 204;
    },
    {},
    { isOrdered: true },
  );
  const send = (key: string, size: number, attributes = {}) => {
    sizes.set(key, size);
    return publish(key, attributes, '', Buffer.alloc(size));
  };
  // Only Postgres can store a waiting message of more than a megabyte.
  const parkedBytes = onPostgres ? 6 * megabyte : megabyte;
  const streams = ['a', 'b'];
  for (const stream of streams)
    for (const seq of [2, 3]) await send(`${stream} ${seq}`, parkedBytes, numbered(stream, seq));
  for (const key of ['retry 1', 'retry 2']) await send(key, 6 * megabyte);
  await expect.poll(() => backlog('billing')).toBe(0);
  expect(new Set(keys())).toEqual(new Set(['retry 1', 'retry 2']));

  isUp = true;
  await Promise.all(streams.map((stream) => send(`${stream} 1`, 1, numbered(stream, 1))));
  await expect.poll(() => done).toHaveLength(sizes.size);
  // The memory budget admits one retry and one out-of-order message at a time.
  expect(mostBytes).toBeLessThan(12.1 * megabyte);
  expect(done.filter((key) => key.startsWith('a'))).toEqual(['a 1', 'a 2', 'a 3']);

  const headers = { 'content-type': 'application/json' };
  const body = `[${'{},'.repeat(5_000)}{}]`;
  expect((await fetch(running.url, { method: 'POST', headers, body })).status).toBe(413);
});

test('a route runs a large delayed message while a large retry hangs', async () => {
  const finish = gate();
  const { publish, keys } = await deployed(
    'route',
    async (key, earlier) => {
      if (key === 'hangs' && earlier === 0) return 503;
      if (key === 'hangs') await finish.opened;
      return 204;
    },
    { SINK_TIMEOUT_MS: '300000' },
    { isOrdered: true, ackDeadlineSeconds: 340 },
  );
  await publish('hangs', {}, '', Buffer.alloc(8.5 * megabyte));
  await expect.poll(keys).toEqual(['hangs', 'hangs']);
  const due = { 'ptk-deliver-at': new Date(Date.now() + 5_000).toISOString() };
  await publish('healthy', due, '', Buffer.alloc(2 * megabyte));
  await expect.poll(keys).toEqual(['hangs', 'hangs', 'healthy']);
  finish.open();
});
