import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { describe, expect, test } from 'vitest';
import { shareCalls } from '../../../src/shared/core/shared-calls.ts';
import { system } from '../../../src/shared/core/time.ts';
import { gate, manualSystem } from '../../support/time/manual-system.ts';

/**
 * A service that answers in upper case. It refuses a call with `bad`, and a call with `slow` waits
 * for the gate.
 */
function service(more = {}) {
  const { time } = manualSystem();
  const calls: string[] = [];
  const slow = gate();
  const call = async (requests: readonly string[]) => {
    calls.push(requests.join(' '));
    if (requests.includes('slow')) await slow.opened;
    for (const fault of ['bad', 'down']) if (requests.includes(fault)) throw new Error(fault);
    return requests.map((request) => request.toUpperCase());
  };
  const send = shareCalls<string, string>({
    clock: time,
    limits: { items: 4, bytes: 20 },
    sizeOf: (request) => ({ items: 1, bytes: request.length, ids: [request] }),
    sendAlone: async (request) => (await call([request])).join(),
    sendTogether: async (requests) =>
      (await call(requests)).map((response) =>
        response === 'TAKEN'
          ? { error: new Error('taken') }
          : response === 'AGAIN'
            ? 'alone'
            : { response },
      ),
    isDueToOne: (error) => Object(error).message === 'bad',
    ...more,
  });
  const outcomes = (...requests: string[]) =>
    Promise.all(requests.map((request) => send(request).catch(String)));
  return { time, calls, slow, send, outcomes };
}

test('a lone request needs no timer, and waits for no earlier call', async () => {
  const { send, calls } = service();
  void send('slow');
  await expect.poll(() => calls).toEqual(['slow']);
  expect(await send('a')).toBe('A');
});

test('with the system clock, requests in one event loop turn share a call', async () => {
  const { send, calls } = service({ clock: system.clock });
  const first = send('a');
  for (let step = 0; step < 50; step++) await undefined;
  expect(await Promise.all([first, send('b')])).toEqual(['A', 'B']);
  expect(calls).toEqual(['a b']);
});

test.each([
  ['items', ['a', 'b', 'c', 'd', 'e', 'f'], ['a b c d', 'e f']],
  [
    'bytes',
    ['a', 'x'.repeat(21), 'b', 'y'.repeat(19), 'c'],
    ['a', 'x'.repeat(21), `b ${'y'.repeat(19)}`, 'c'],
  ],
  ['ids', ['a', 'b', 'a', 'c'], ['a b', 'a c']],
])('calls are split by %s', async (_, requests, expected) => {
  const { outcomes, calls } = service();
  expect(await outcomes(...requests)).toEqual(requests.map((request) => request.toUpperCase()));
  expect(calls).toEqual(expected);
});

test('each request gets its own result, and an unapplied request is resent alone', async () => {
  const { outcomes, calls } = service();
  expect(await outcomes('a', 'taken', 'again')).toEqual(['A', 'Error: taken', 'AGAIN']);
  expect(calls).toEqual(['a taken again', 'again']);
});

test('a refused call is bisected down to the request at fault', async () => {
  const { outcomes, calls } = service();
  expect(await outcomes('a', 'b', 'bad', 'c')).toEqual(['A', 'B', 'Error: bad', 'C']);
  expect(calls).toEqual(['a b bad c', 'a b', 'bad c', 'bad', 'c']);
});

test('a call whose outcome is unknown fails all its requests, and is not repeated', async () => {
  const { outcomes, calls } = service();
  expect(await outcomes('a', 'down')).toEqual(['Error: down', 'Error: down']);
  expect(calls).toEqual(['a down']);
});

test('requests in a slow shared call are resent alone and unaffected by its late failure', async () => {
  const { send, time, slow, calls } = service({ resendAfterMs: 1_000 });
  const [quick, late, down] = [send('a'), send('slow'), send('down').catch(String)];
  await time.advance(0);
  await time.advance(999);
  expect(calls).toEqual(['a slow down']);
  await time.advance(1);
  expect(await quick).toBe('A');
  slow.open();
  expect([await late, await down]).toEqual(['SLOW', 'Error: down']);
});

test('a request whose resend fails uses the result of the shared call', async () => {
  const { send, time, slow } = service({
    resendAfterMs: 1_000,
    sendAlone: () => Promise.reject(new Error('closed')),
  });
  const both = Promise.all([send('a'), send('slow')]);
  await time.advance(0);
  await time.advance(1_000);
  slow.open();
  expect(await both).toEqual(['A', 'SLOW']);
});

test('requests are sent in a program that faked the timers before it imported the toolkit', async () => {
  const program = `import { mock } from 'node:test';
    mock.timers.enable();
    const { system } = await import(${JSON.stringify(new URL('../../../src/shared/core/time.ts', import.meta.url))});
    system.clock.afterTurn(() => console.log('sent'));`;
  const { stdout } = await promisify(execFile)(process.execPath, [
    '--no-warnings',
    '--input-type=module',
    '-e',
    program,
  ]);
  expect(stdout).toBe('sent\n');
});

test('a call that has answered is not resent', async () => {
  const { outcomes, time, calls } = service({ resendAfterMs: 1_000 });
  await outcomes('a', 'b');
  await time.advance(1_000);
  expect(calls).toEqual(['a b']);
});

describe('calls that queue for a connection', () => {
  function queueing() {
    const waiting: (() => void)[] = [];
    const parts = service({ whenConnected: (send: () => void) => waiting.push(send) });
    /**
     * Sends each string as a request in a separate event-loop turn, and advances the clock by each
     * number. Then lets the calls that wait for a connection proceed.
     */
    const inTurns = async (...steps: (string | number)[]) => {
      const results: Promise<string>[] = [];
      for (const step of steps) {
        if (typeof step === 'string') results.push(parts.send(step).catch(String));
        await parts.time.advance(typeof step === 'number' ? step : 0);
      }
      for (const send of waiting.splice(0)) send();
      return Promise.all(results);
    };
    return { calls: parts.calls, inTurns };
  }

  test.each([
    ['accept requests until they have it', ['a', 'b', 999, 'c'], ['a b c']],
    [
      'each keep their place once they are full',
      ['a', 'b', 'c', 'd', 'e', 'f'],
      ['a b c d', 'e f'],
    ],
    ['keep two requests for one id apart, in order', ['a', 'b', 'a', 'c'], ['a b', 'a c']],
    ['accept no request that their timeout would fail early', ['a', 1_000, 'b'], ['a', 'b']],
    ['are bisected', ['a', 'bad'], ['a bad', 'a', 'bad']],
  ])('%s', async (_, steps, expected) => {
    const { calls, inTurns } = queueing();
    const requests = steps.filter((step) => typeof step === 'string');
    expect(await inTurns(...steps)).toEqual(
      requests.map((request) => (request === 'bad' ? 'Error: bad' : request.toUpperCase())),
    );
    expect(calls).toEqual(expected);
  });

  test('accept no request once they are sent', async () => {
    const { calls, inTurns } = queueing();
    expect([await inTurns('a'), await inTurns('b'), calls]).toEqual([['A'], ['B'], ['a', 'b']]);
  });
});
