import type { AddressInfo } from 'node:net';
import type { Express, RequestHandler } from 'express';
import { expect, onTestFinished } from 'vitest';
import { type DelayStack, type delayStacks, hour } from './emulator-delay-layer.ts';

/**
 * Middleware for the release service. Records the status of each dispatch, and drops the first
 * `lost` responses.
 */
export function watchedDispatches(lost = 0) {
  const statuses: number[] = [];
  const retries: (string | undefined)[] = [];
  const parser: RequestHandler = (request, response, next) => {
    if (retries.push(request.get('x-appengine-taskretrycount')) <= lost)
      Object.assign(response, { end: () => response.destroy() });
    response.on('close', () => statuses.push(response.statusCode));
    next();
  };
  return { parser, statuses, retries };
}

/**
 * Returns a function that posts to the release service directly, bypassing the queue, and resolves
 * to the status.
 */
export async function callsOf(app: Express) {
  const server = app.listen(0, '127.0.0.1');
  await new Promise((resolve) => server.once('listening', resolve));
  onTestFinished(() => {
    server.close();
    server.closeAllConnections();
  });
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/tasks/release`;
  return async (body: string | Buffer, headers: Record<string, string>): Promise<number> => {
    const response = await fetch(url, {
      method: 'POST',
      body: body.toString(),
      headers: { 'content-type': 'application/json', ...headers },
    });
    await response.text();
    return response.status;
  };
}

/** Helpers for tests that schedule and observe a single message. */
export function oneMessage({
  time,
  emulator,
}: Pick<Awaited<ReturnType<typeof delayStacks>>, 'time' | 'emulator'>) {
  /** Advances time until `tasks` tasks are pending and no delivery is outstanding. */
  const armed = ({ until, subscription, pending, underWay }: DelayStack, tasks: number) =>
    until(
      () =>
        expect([emulator.pubsub.backlog(subscription), underWay(), pending().length]).toEqual([
          0,
          0,
          tasks,
        ]),
      { tickMs: 500 },
    );
  return {
    armed,
    /** Publishes the message `k`, due in an hour. Resolves to the due time once its task exists. */
    async scheduled(
      stack: DelayStack,
      attributes: Record<string, string>,
      data = 'body',
    ): Promise<number> {
      const dueAtMs = time.nowMs() + hour;
      await stack.publish({ 'ptk-key': 'k', 'ptk-delay-ms': String(hour), ...attributes }, data);
      await armed(stack, 1);
      return dueAtMs;
    },
  };
}

/**
 * The body, key and time of each message that has arrived, and the remaining dead letters, tasks
 * and database records of delayed messages.
 */
export const outcomeOf = async ({ came, letters, pending, ledger }: DelayStack) => ({
  came: (await came()).map(({ data, attributes, atMs }) => [
    `${data}`,
    attributes['ptk-key'],
    atMs,
  ]),
  letters: await letters(),
  tasks: pending().length,
  entries: (await ledger.count('pending')) + (await ledger.count('releasing')),
});

/** The expected outcome: the message arrived once at each of these times, and nothing remains. */
export const cameAt = (...atMs: readonly number[]) => ({
  came: atMs.map((instant) => ['body', 'k', instant]),
  letters: [],
  tasks: 0,
  entries: 0,
});
