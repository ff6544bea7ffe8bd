/** @module-tag redis */
import { errorMonitor } from 'node:events';
import { expect, inject, test, vi } from 'vitest';
import { newKeyPrefix } from '../../../support/data/unique-names.ts';
import { connectedRedis } from '../../../support/databases/redis-client.ts';

// Vitest fails a run that has an unhandled rejection.
test('the client of tests and benchmarks can be destroyed while a ping waits for its answer', async () => {
  const redis = await connectedRedis(inject('redisUrl'), { pingInterval: 1 });
  const errors: string[] = [];
  redis.on(errorMonitor, ({ message }: Error) => errors.push(message));
  // The next ping queues behind this command.
  const blocked = redis.blPop(newKeyPrefix(), 0).catch(() => {});
  const sent = vi.spyOn(Reflect.get(redis, '_self'), 'sendCommand');
  await expect.poll(() => sent.mock.calls).toContainEqual([['PING']]);
  redis.destroy();
  await blocked;
  await expect.poll(() => errors).toEqual(['Disconnects client']);
});
