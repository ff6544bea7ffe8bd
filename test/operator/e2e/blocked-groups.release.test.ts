import { describe, expect, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import type { Toolkit } from '../../../src/connect/api.ts';
import type { Access } from '../../../src/console/guard.ts';
import { fetchPage, pageSaying } from '../../support/clients/plain-page.ts';
import { connections } from '../../support/setups/connected.ts';
import { startConsole } from '../../support/setups/running-console.ts';

const { connected, connectedAnew, emulator, environment } = connections();

async function cli(line: string) {
  const lines: string[] = [];
  const code = await runCli(line.split(' '), environment(), (text) => void lines.push(text));
  return { code, lines };
}
const json = async (line: string) => JSON.parse((await cli(`${line} --json`)).lines.join('')).fifo;

/**
 * Blocks streams at their first message: those named `down-N` with one error, and those named
 * `bad-N` with another.
 */
async function block(ptk: Toolkit, way: 'subscribe' | 'receive' = 'subscribe', down = 3) {
  const service = { isDown: true, handled: [] as string[] };
  const handle = (message: { text(): string }) => {
    const text = message.text();
    if (/^bad-\d+ 1$/.test(text)) throw new RangeError('private text');
    if (service.isDown && text.startsWith('down')) throw new TypeError('private text');
    service.handled.push(text);
  };
  const options = { topic: 'orders', retry: { attempts: 1 } };
  if (way === 'subscribe') await ptk.subscribe('crm', handle, options);
  else await ptk.receive('crm', handle, options);
  const streams = [...Array.from({ length: down }, (_, n) => `down-${n}`), 'bad-0', 'bad-1'];
  for (const seq of [1, 2])
    await ptk.publish(
      'orders',
      streams.map((stream) => ({ stream, key: `${stream}/${seq}`, text: `${stream} ${seq}` })),
    );
  await expect
    .poll(async () => (await ptk.streams.blocked()).filter(({ parked }) => parked === 2), {
      interval: 500,
    })
    .toHaveLength(streams.length);
  return service;
}

describe.each(['subscribe', 'receive'] as const)('with %s', (way) => {
  test('commands resume one cause and skip another, and are safe to repeat', async () => {
    const ptk = await connectedAnew();
    const service = await block(ptk, way);
    const { groups } = await json('streams blocked');
    expect(groups).toMatchObject([
      { count: 3, cause: { failure: { name: 'TypeError' } } },
      { count: 2, cause: { failure: { name: 'RangeError' } } },
    ]);
    expect(JSON.parse((await cli('status --json')).lines.join('')).status).toMatchObject({
      subscriptions: [{ blocked: { count: 5 } }],
      totals: { blocked: { count: 5 } },
    });
    const [down, bad] = groups.map(({ cause }: { cause: { id: string } }) => cause.id);
    expect((await cli(`streams blocked --cause ${bad}`)).lines).toEqual([
      expect.stringMatching(/^bad-.: blocked/),
      expect.stringMatching(/^bad-.: blocked/),
      expect.stringContaining(
        `Cause ${bad}: 2 streams of consumer crm, attempts-exhausted, RangeError`,
      ),
      `    npx pubsub-toolkit streams resume --all --cause ${bad} --consumer crm`,
    ]);
    service.isDown = false;
    expect((await cli('streams skip --all --dry-run')).lines.slice(2)).toEqual([
      'Would skip the blocking message of 5 streams.',
      'Nothing was changed.',
    ]);
    expect(await json(`streams resume --cause ${down}`)).toMatchObject({ selected: 3, changed: 3 });
    await expect.poll(() => service.handled).toHaveLength(6);
    const skips = await Promise.all([
      json('streams skip --yes --all'),
      json('streams skip --yes --all'),
    ]);
    expect(skips[0].changed + skips[1].changed).toBe(2);
    await expect.poll(() => service.handled.slice(6).sort()).toEqual(['bad-0 2', 'bad-1 2']);
    expect(await cli('streams skip --yes --all')).toEqual({
      code: 0,
      lines: ['No blocked stream matches.'],
    });
    const keys = [];
    for await (const { key } of ptk.deadLetters.list()) keys.push(key);
    expect(keys.sort()).toEqual(['bad-0/1', 'bad-1/1']);
  });

  test.each(['the same', 'another'])('resumeAll in %s process runs the messages', async (where) => {
    const ptk = await connectedAnew();
    const service = await block(ptk, way);
    service.isDown = false;
    const operator = where === 'another' ? await connected() : ptk;
    expect(await operator.streams.resumeAll('crm')).toBe(5);
    await expect.poll(() => service.handled).toHaveLength(6);
  });
});

test('status counts a group of retries beyond its diagnoses, and its command retries only that group', async () => {
  const ptk = await connectedAnew();
  const handled: string[] = [];
  let isDown = true;
  const handle = (message: { text(): string }) => {
    if (isDown) throw message.text() === 'down' ? new TypeError('down') : new RangeError('bad');
    handled.push(message.text());
  };
  await ptk.subscribe('crm', handle, {
    topic: 'orders',
    retry: { attempts: 5, minMs: 3_000_000, maxMs: 3_600_000 },
  });
  await ptk.publish(
    'orders',
    Array.from({ length: 108 }, (_, n) => ({
      key: `k${n}`,
      text: n < 4 ? 'bad' : 'down',
      ...(n % 10 === 0 && { stream: `s${n}` }),
    })),
  );
  await ptk.settled();
  const { findings } = JSON.parse((await cli('status --json')).lines.join('')).status;
  expect(findings).toMatchObject([{ retries: { count: 104 } }, { retries: { count: 4 } }]);

  isDown = false;
  const command = findings[1].command.replace('npx pubsub-toolkit ', '');
  expect(await cli(command)).toEqual({
    code: 0,
    lines: ['Requested the next attempt for 4 of 4 messages.'],
  });
  await expect.poll(() => handled).toEqual(['bad', 'bad', 'bad', 'bad']);
  await ptk.settled();
  expect(await cli(command)).toEqual({
    code: 1,
    lines: [expect.stringContaining('No retrying message of consumer crm')],
  });
  for (const [line, why] of [
    [command.replace(' --retry', ''), '--cause needs --retry'],
    [`${command} k1`, 'neither a key nor --stream'],
    [command.replace(' --consumer crm', ''), '--cause needs --consumer'],
    ['message --retry --cause timeout --consumer crm', '12 hexadecimal digits'],
  ])
    await expect(cli(line)).rejects.toThrow(why);
});

test('a skip for several consumers is rejected', async () => {
  const ptk = await connectedAnew();
  const options = { topic: 'orders', retry: { attempts: 1 } };
  for (const name of ['crm', 'mail'])
    await ptk.subscribe(name, () => Promise.reject(new Error('down')), options);
  await ptk.publish('orders', { stream: 's', text: 'a' });
  await expect.poll(() => ptk.streams.blocked()).toHaveLength(2);
  await expect(cli('streams skip --yes --all')).rejects.toThrow('(crm, mail): pass --consumer');
  expect(await json('streams skip --yes --all --consumer mail')).toMatchObject({ changed: 1 });
  expect(await ptk.streams.blocked()).toMatchObject([{ consumer: 'crm' }]);
});

test('a stream that fails is named, and the exit code is 1', async () => {
  await block(await connectedAnew());
  const { code, lines } = await cli('streams skip --yes --all --dead-letter-topic absent');
  expect([code, lines.at(-2)]).toEqual([1, 'Failed for 5 streams.']);
  expect(lines).toContainEqual(expect.stringMatching(/^bad-1, consumer crm: failed: .*absent/));
  expect(await json('streams skip --yes --all')).toMatchObject({ changed: 5 });
});

test('a command that gets SIGINT ends with a summary, and can be repeated', async () => {
  await block(await connectedAnew(), 'subscribe', 0);
  const lines: string[] = [];
  const others = process.listeners('SIGINT');
  // Simulates SIGINT after the first line of output, which the command prints just before it starts
  // to change streams.
  const print = (line: string) => {
    if (lines.push(line) > 1) return;
    queueMicrotask(() =>
      process.listeners('SIGINT').find((one) => !others.includes(one))?.('SIGINT'),
    );
  };
  expect(await runCli(['streams', 'resume', '--all'], environment(), print)).toBe(1);
  expect(lines).toContainEqual(
    expect.stringMatching(/^Left 2 streams: the command was interrupted/),
  );
  expect(process.listeners('SIGINT')).toEqual(others);
  expect(await json('streams resume --all')).toMatchObject({ changed: 2 });
});

describe('the console', () => {
  const consoleOf = async (ptk: Toolkit, access: Access) => {
    const { url, lines } = await startConsole({
      emulator: emulator(),
      project: ptk.projectId,
      access: () => ({ access, name: 'ada' }),
    });
    return { url, lines, list: await fetchPage(`${url}streams`) };
  };
  const open = async (access: Access) => {
    const ptk = await connectedAnew({ errorDetails: true });
    const service = await block(ptk);
    return { ptk, service, ...(await consoleOf(ptk, access)) };
  };

  test('resumes a group after a confirmation, once, and logs who did it', async () => {
    const { ptk, service, url, lines, list } = await open('act');
    expect(list.texts('span', 'size')).toEqual(['3', '2']);
    const asked = await list.submit(list.formOf('Resume these streams'));
    expect([asked.texts('h1'), lines]).toEqual([['Resume 3 streams?'], []]);
    expect(list.markup + asked.markup).not.toContain('private text');
    service.isDown = false;
    const confirmation = asked.formOf('Confirm: Resume');
    await Promise.all([asked.submit(confirmation), asked.submit(confirmation)]);
    await pageSaying(`${url}streams?run=${confirmation.form}`, 'Finished: resumed 3 streams.');
    await expect.poll(() => service.handled).toHaveLength(6);
    expect(await ptk.streams.blocked()).toHaveLength(2);
    expect(lines.filter(({ outcome }) => outcome === 'done')).toMatchObject([
      { action: 'fifo.resumeAll', user: 'ada', consumer: 'crm', streams: 3 },
    ]);
  });

  test('does not skip in a stream that blocked after the question', async () => {
    const { ptk, url, list } = await open('act');
    const asked = await list.submit(list.formOf('Skip their failed messages'));
    await ptk.publish('orders', { stream: 'down-9', text: 'down-9 1' });
    await expect.poll(() => ptk.streams.blocked()).toHaveLength(6);
    const confirmation = asked.formOf('Confirm: Skip');
    await asked.submit(confirmation);
    await pageSaying(`${url}streams?run=${confirmation.form}`, 'the failed message of 3 streams');
    expect(await ptk.streams.status('crm', 'down-9')).toMatchObject({ state: 'blocked', last: 0 });
  });

  test('with access to read or to single streams, counts every stream and refuses to change them', async () => {
    const ptk = await connectedAnew({ errorDetails: true });
    await block(ptk, 'subscribe', 30);
    const limitedAccess: Access[] = ['read', ['fifo.resume', 'fifo.skip']];
    for (const access of limitedAccess) {
      const { lines, list } = await consoleOf(ptk, access);
      expect(list.forms).toEqual([]);
      expect(list.texts('b')).toContain('32 blocked streams');
      expect(list.texts('span', 'size')).toEqual(['30', '2']);
      const counted = await list.submit({ action: 'fifo.countBlocked' });
      expect(counted.texts('span', 'size')).toEqual(['30', '2']);
      expect((await list.submit({ action: 'fifo.resumeAll', form: 'a' })).status).toBe(403);
      expect(lines.at(-1)).toMatchObject({ action: 'fifo.resumeAll', outcome: 'refused' });
      expect(await ptk.streams.blocked()).toHaveLength(32);
    }
  });

  test('refuses a request from another site, and a skip without a group', async () => {
    const { ptk, url, list } = await open('act');
    const body = new URLSearchParams({ action: 'fifo.resumeAll', form: 'a' });
    const headers = { 'sec-fetch-site': 'cross-site' };
    expect((await fetch(`${url}streams`, { method: 'POST', body, headers })).status).toBe(403);
    expect((await list.submit({ action: 'fifo.skipAll', form: 'a' })).status).toBe(409);
    expect(await ptk.streams.blocked()).toHaveLength(5);
  });
});

test('every group has a stream and a diagnosis, also behind a hundred other blocked streams', async () => {
  const ptk = await connectedAnew();
  let total = 0;
  for (const [name, length] of Object.entries({ crm: 101, mail: 2 })) {
    await ptk.subscribe(name, () => Promise.reject(new Error('down')), { retry: { attempts: 1 } });
    await ptk.publish(
      name,
      Array.from({ length }, (_, n) => ({ stream: `${name}-${n}`, text: 'a' })),
    );
    total += length;
    await expect
      .poll(
        async () => (await ptk.stats()).subscriptions.reduce((sum, one) => sum + one.blocked, 0),
        { interval: 500 },
      )
      .toBe(total);
  }
  const { findings } = JSON.parse((await cli('status --json')).lines.join('')).status;
  expect(findings).toMatchObject(
    ['crm', 'mail'].map((consumer) => ({
      consumer,
      stream: expect.stringContaining(consumer),
      diagnosis: { cause: 'attempts-exhausted' },
    })),
  );
});

test("commands accept a subscription's name for its consumer", async () => {
  const ptk = await connectedAnew();
  const options = { topic: 'orders', consumer: 'billing', retry: { attempts: 1 } };
  await ptk.subscribe('crm', () => Promise.reject(new Error('down')), options);
  await ptk.publish('orders', { stream: 's', key: 'k', text: 'a' });
  await expect.poll(() => ptk.streams.blocked()).toHaveLength(1);
  const text = async (line: string) => (await cli(line)).lines.join('\n');
  for (const command of ['streams status s', 'status', 'doctor', 'message k'])
    for (const flag of ['--consumer', '--subscription'])
      expect(await text(`${command} ${flag} crm`)).toContain('streams resume --consumer billing s');
  await expect(cli('streams blocked --subscription crn')).rejects.toThrow('known: crm');
  await expect(cli('status --subscription crm --consumer mail')).rejects.toThrow('not both');
  expect(await json('streams skip --yes --all --consumer crm')).toMatchObject({ changed: 1 });
  expect(await text('dead-letters list --consumer crm --json')).toContain('"key":"k"');
  expect(await text('consumer remove crm')).toContain('the records of consumer billing');
  expect(await text('consumer remove crm --force --yes')).toContain('nothing of consumer crm');
});
