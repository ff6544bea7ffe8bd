import { expect, test } from 'vitest';
import { wakeBodyOf } from '../../../src/shared/delay/decide-wake-ups.ts';
import { envelope, numbered } from '../../support/clients/pushes.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';
import { gate } from '../../support/time/manual-system.ts';

/**
 * With this size, two pushes fit within the receiver's limit on bytes in progress, and three do
 * not.
 */
const padding = Buffer.alloc(10_600_000, 'x');
const declared = { 'content-length': String(padding.length + 1_000) };
const padded = (body: object) => ['{"padding":"', padding, `",${JSON.stringify(body).slice(1)}`];

/** A receiver whose handlers wait for `finish`. */
async function setUp(concurrency = 1) {
  const { start, settled, advance } = virtualService({ callMs: 2 });
  const finish = gate();
  const [read, started]: [string[], string[]] = [[], []];
  const statuses: Record<string, number> = {};
  const handle = async (message: { text(): string }) => {
    started.push(message.text());
    await finish.opened;
  };
  const receiver = await settled(
    start().ptk.receive('orders', handle, {
      concurrency,
      fifo: { startAt: 1 },
      token: 'platform',
      endpoint: 'https://orders.example/push',
    }),
  );
  const send = async (
    name: string,
    chunks: Iterable<string | Buffer> | AsyncIterable<string>,
    headers: Record<string, string> = {},
  ) => {
    async function* body() {
      for await (const chunk of chunks)
        yield typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
      read.push(name);
    }
    const request = { method: 'POST', headers: new Headers(headers), body: body() };
    void receiver.fetch(request as never).then(({ status }) => (statuses[name] = status));
    await advance(100);
  };
  const large = (name: string, body: object = envelope(name)) => send(name, padded(body), declared);
  return { settled, advance, receiver, finish, read, started, statuses, send, large };
}

test('large pushes stay unread while others wait for a slot, and are handled in turn', async () => {
  const { large, read, started, finish, advance, statuses } = await setUp();
  for (const name of 'abcde') await large(name);
  expect(read).toEqual([...'abc']);
  finish.open();
  await advance(1_000);
  expect(started).toEqual([...'abcde']);
  expect(Object.values(statuses)).toEqual(Array(5).fill(204));
});

test('large pushes can use every slot', async () => {
  const { large, started } = await setUp(5);
  for (const name of 'abcde') await large(name);
  expect(started).toEqual([...'abcde']);
});

test('small pushes and wake-ups do not wait for large pushes', async () => {
  const { large, send, read, statuses, advance } = await setUp();
  for (const name of 'abcd') await large(name);
  await send('small', [JSON.stringify(envelope('small'))]);
  const wakeUp = wakeBodyOf({ subscription: 'orders', atMs: 0 });
  await send('wake-up', [wakeUp], { 'x-cloudtasks-taskname': 't' });
  await advance(1_000);
  expect(read).toEqual([...'abc', 'small', 'wake-up']);
  expect(statuses).toEqual({ 'wake-up': 204 });
});

test.each([
  ['no length', {}],
  ['too short a length', { 'content-length': '10' }],
])('a large push that declares %s waits too', async (_, headers) => {
  const { large, send, read, finish, advance, statuses } = await setUp();
  for (const name of 'abc') await large(name);
  await send('d', padded(envelope('d')), headers);
  expect(read).toEqual([...'abc']);
  finish.open();
  await advance(1_000);
  expect(statuses.d).toBe(204);
});

test('a push is nacked after waiting 30 seconds for memory and a slot together', async () => {
  const { large, advance, statuses, finish } = await setUp();
  for (const name of 'abcdefg') await large(name);
  await advance(29_000);
  expect(statuses).toEqual({});
  await advance(1_100);
  expect(statuses).toEqual({ b: 429, c: 429, d: 429, e: 429, f: 429, g: 429 });
  finish.open();
  await large('h');
  expect(statuses.h).toBe(204);
});

async function* after(ready: Promise<unknown>, name: string) {
  await ready;
  yield JSON.stringify(envelope(name));
}

test('a slow upload times out only when another push needs its reserved memory', async () => {
  const { send, large, advance, statuses, finish } = await setUp();
  finish.open();
  const rest = gate();
  for (const name of 'ab') await send(name, after(rest.opened, name), declared);
  await advance(45_000);
  expect(statuses).toEqual({});
  await large('c');
  await advance(10_000);
  rest.open();
  await advance(1_000);
  expect(statuses).toEqual({ a: 408, b: 204, c: 204 });
});

test('an aborted upload and an invalid body free their reserved memory', async () => {
  const { send, large, statuses, finish } = await setUp();
  finish.open();
  for (const name of 'ab')
    await send(name, after(Promise.reject(new Error('reset')), name), declared);
  for (const name of 'cd') await large(name, {});
  await large('e');
  expect(statuses).toEqual({ a: 400, b: 400, c: 400, d: 400, e: 204 });
});

test('a closing receiver parks the messages of a stream that it has not read yet', async () => {
  const { large, receiver, settled, finish, statuses } = await setUp();
  await large('running');
  for (const seq of [2, 3, 4, 5, 6]) await large(`n${seq}`, numbered(seq));
  const closing = receiver.close();
  finish.open();
  await settled(closing);
  expect(Object.values(statuses)).toEqual(Array(6).fill(204));
});
