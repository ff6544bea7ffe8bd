import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { type HostOptions, startFreezingHost } from '../../support/servers/freezing-host/host.ts';
import { hangMs } from '../../support/time/until.ts';

/** A server that answers requests to `/hold` only when it receives SIGUSR2. */
const program = `
const held = [];
process.on('SIGUSR2', () => held.splice(0).forEach((answer) => answer()));
process.on('SIGTERM', () => { console.error('SIGTERM'); if (!process.env.STUBBORN) process.exit(0); });
require('node:http').createServer((request, response) => {
  const answer = () => response.end(JSON.stringify({ pid: process.pid, service: process.env.K_SERVICE, url: process.env.URL }));
  if (request.url !== '/hold') return answer();
  held.push(answer);
  console.log('holds', process.pid);
}).listen(process.env.PORT, '127.0.0.1');`;

async function start(options: Partial<HostOptions> = {}) {
  const host = await startFreezingHost({ args: ['-e', program], ...options });
  onTestFinished(host.close);
  const ask = async () => (await (await fetch(host.url)).json()) as { readonly pid: number };
  const holders = () =>
    host.lines.filter((line) => line.startsWith('holds')).map((line) => Number(line.split(' ')[1]));
  const untilHeld = (count: number) => vi.waitUntil(() => holders().length === count, hangMs);
  return {
    host,
    ask,
    holders,
    untilHeld,
    hold: async () => (await fetch(`${host.url}/hold`)).status,
  };
}

/**
 * Whether the operating system reports the process as stopped. Uses `/proc` on Linux, and `ps`
 * elsewhere.
 */
const isStopped = (pid: number) =>
  existsSync('/proc/self/stat')
    ? readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') T ')
    : execFileSync('ps', ['-o', 'stat=', '-p', String(pid)], { encoding: 'utf8' }).startsWith('T');

test('an instance starts with the first request, and is stopped between requests', async () => {
  const { host, ask } = await start({ env: (url) => ({ URL: url }) });
  expect(host.instances()).toEqual([]);
  const first = await ask();
  expect(first).toMatchObject({ service: 'service', url: host.url });
  expect(host.instances()).toEqual([{ id: 1, state: 'frozen', requests: 0 }]);
  await vi.waitUntil(() => isStopped(first.pid), hangMs);
  expect(await ask()).toEqual(first);
});

test('requests beyond the concurrency start instances, and beyond the last instance they wait', async () => {
  const { host, hold, holders, untilHeld } = await start({ concurrency: 2, maxInstances: 2 });
  const answers = Array.from({ length: 5 }, hold);
  await untilHeld(4);
  expect(host.instances().map(({ requests }) => requests)).toEqual([2, 2]);
  for (const pid of new Set(holders())) process.kill(pid, 'SIGUSR2');
  await untilHeld(5);
  process.kill(holders()[4] ?? Number.NaN, 'SIGUSR2');
  expect(await Promise.all(answers)).toEqual(Array(5).fill(200));
});

test('an idle instance gets CPU and SIGTERM, and the next request starts another', async () => {
  const { host, ask } = await start({ idleMs: 1, graceMs: hangMs });
  const { pid } = await ask();
  await vi.waitUntil(() => host.exits.length > 0, hangMs);
  expect(host.exits).toMatchObject([
    { instance: 1, cause: 'idle', sent: 'SIGTERM', code: 0, overran: false },
  ]);
  expect(host.lines).toEqual(['SIGTERM']);
  expect((await ask()).pid).not.toBe(pid);
});

test.each([
  ['SIGKILL', false],
  ['SIGTERM', true],
] as const)(
  'an instance that ignores SIGTERM is ended by %s, and its request gets 503',
  async (signal, overran) => {
    const { host, hold, untilHeld } = await start({ env: { STUBBORN: '1' }, graceMs: 50 });
    expect(await host.endRandom(signal)).toBeUndefined();
    const answer = hold();
    await untilHeld(1);
    expect(await host.endRandom(signal)).toMatchObject({
      cause: 'asked',
      sent: signal,
      signal: 'SIGKILL',
      overran,
    });
    expect(await answer).toBe(503);
    expect(host.instances()).toEqual([]);
  },
);

test('a request gets 504 without an answer, and 503 from a program that does not start', async () => {
  expect(await (await start({ requestTimeoutMs: 50 })).hold()).toBe(504);
  const { host, hold } = await start({ args: ['-e', 'process.exit(3)'] });
  expect(await hold()).toBe(503);
  expect(host.exits).toMatchObject([{ cause: 'itself', code: 3 }]);
});
