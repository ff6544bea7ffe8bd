import { expect, onTestFinished, test, vi } from 'vitest';
import { system } from '../../../src/entry/index.ts';
import { ack, nack } from '../../../src/shared/core/delivery.ts';
import { longestWaitMs } from '../../../src/shared/core/wait.ts';
import { createExecutor, type ExecutorOptions } from '../../../src/shared/execution/executor.ts';
import type { Middleware } from '../../../src/shared/execution/hooks.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { testContext, testMessage } from '../../../src/testing/index.ts';

async function execute(handler: () => unknown, options: ExecutorOptions = {}) {
  const executor = createExecutor({ consumer: 'c', system, log: silentLog }, handler, {
    trustsErrorCodes: false,
    ...options,
  });
  return (
    await executor.execute([{ message: testMessage(), context: testContext(), holds: [] }])
  )[0];
}

test('a nack may ask for a delay of 366 days, and a longer one fails the attempt', async () => {
  const longest = await execute(() => nack('inProgress', longestWaitMs));
  expect(longest?.verdict).toMatchObject({ wait: { forMs: longestWaitMs } });
  expect(await execute(() => nack('inProgress', longestWaitMs + 1))).toMatchObject({
    kind: 'failed',
    thrown: { error: { message: expect.stringContaining('return retry({ at })') } },
  });
});

test.each<[string, Middleware, string, number]>([
  ['does not await next', (_, next) => void next(), 'failed', 1],
  ['swallows the error', (_, next) => next().catch(() => {}), 'failed', 1],
  ['calls next again', (_, next) => next().catch(next), 'failed', 1],
  ['does not call next', () => {}, 'failed', 0],
  [
    'replaces the error with a verdict',
    (_, next) => next().catch(() => ack('processed')),
    'done',
    1,
  ],
  ['returns a verdict without calling next', () => ack('processed'), 'done', 0],
])('a failing handler under a middleware that %s', async (_, middleware, kind, calls) => {
  const handler = vi.fn(() => Promise.reject(new Error('boom')));
  expect((await execute(handler, { middleware: [middleware] }))?.kind).toBe(kind);
  expect(handler).toHaveBeenCalledTimes(calls);
});

test('a middleware of a batch can return one verdict for each message', async () => {
  const middleware: Middleware = (_, next) => next().then(() => [nack('failed')]);
  expect((await execute(() => {}, { isBatched: true, middleware: [middleware] }))?.kind).toBe(
    'failed',
  );
});

test('a handler that blocks the event loop beyond its timeout fails', async () => {
  const now = vi.spyOn(system.clock, 'monotonicMs').mockReturnValue(0);
  onTestFinished(() => now.mockRestore());
  const block = () => void now.mockReturnValue(5);
  const outcome = await execute(block, { limit: { ms: 1, graceMs: 0, option: 'timeoutMs' } });
  expect(outcome?.thrown?.failure.name).toBe('TimeoutError');
});

test('a handler does not start if its lease was lost during validation', async () => {
  const handler = vi.fn();
  const lease = { isLost: () => false, regain: async () => true };
  const executor = createExecutor({ consumer: 'c', system, log: silentLog }, handler, {
    async prepare({ message }) {
      lease.isLost = () => true;
      return message;
    },
  });
  const holds = [{ lease }] as never;
  const outcomes = await executor.execute([
    { message: testMessage(), context: testContext(), holds },
  ]);
  expect(outcomes).toMatchObject([{ verdict: { kind: 'nack', reason: 'inProgress' } }]);
  expect(handler).not.toHaveBeenCalled();
});
