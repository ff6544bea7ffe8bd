import { expect, test } from 'vitest';
import { createMachine } from '../../../tools/simulate/engine/machine.ts';
import { createDice } from '../../../tools/simulate/engine/random.ts';
import { virtualTime } from '../../../tools/simulate/engine/virtual-time.ts';
import { createQueue } from '../../../tools/simulate/fakes/cloud-tasks.ts';
import { createDocuments } from '../../../tools/simulate/fakes/firestore.ts';
import { createBroker } from '../../../tools/simulate/fakes/pubsub.ts';
import { createRedis } from '../../../tools/simulate/fakes/redis.ts';
import { minute, startMs } from '../../../tools/simulate/scenarios/basic/plan.ts';
import { connectOn } from '../../../tools/simulate/toolkit/connect.ts';
import { currentLibrary } from '../../../tools/simulate/toolkit/library.ts';
import { hostOf } from '../../../tools/simulate/toolkit/ports.ts';

const reminder = { id: 'reminder', text: 'pay', delayMs: 60 * minute };

/** Two connections to simulated services without faults. */
function twoProcesses() {
  const time = virtualTime(startMs);
  const trouble = () => ({
    duplicate: 0,
    detour: 0,
    lostAck: 0,
    refused: 0,
    lost: 0,
    late: 0,
    slow: 0,
    frozen: 0,
  });
  const calm = {
    time,
    trouble,
    dice: createDice(1, 'test', { spared: new Set(), struck: [] }),
    isDown: () => false,
    tell() {},
  };
  const broker = createBroker({ ...calm, onAck() {} });
  const queue = createQueue({ ...calm, releasers: () => [] });
  const services = {
    broker,
    queue,
    publisher: broker.publisher,
    documents: createDocuments(time.nowMs),
    redis: createRedis(time.nowMs),
  };
  const start = (name: string) => {
    const machine = createMachine({ ...calm, name, library: currentLibrary, skewMs: 0 });
    return {
      machine,
      toolkit: connectOn(
        hostOf(machine, services, { debug() {}, info() {}, warn() {}, error() {} }),
        { relay: false },
      ),
    };
  };
  /** Lets a second pass, in which a process that is not frozen finishes its call. */
  const finished = async <T>(call: Promise<T>) =>
    (await Promise.all([call, time.runUntil(time.nowMs() + 1_000)]))[0];
  const [frozen, other] = [start('frozen'), start('other').toolkit];
  /**
   * Starts a publish whose process freezes during its first request, the lookup of the topic.
   * @returns a function that lets the publish finish, and returns its outcome
   */
  const publishFrozen = () => {
    const result = Promise.allSettled([frozen.toolkit.publish('orders', reminder)]);
    frozen.machine.freeze(time.nowMs() + minute);
    return async () =>
      (await Promise.all([result, time.runUntil(time.nowMs() + 2 * minute)]))[0][0];
  };
  return { other, finished, publishFrozen };
}

test('a frozen publish does not restore a message that was cancelled during the freeze', async () => {
  const { other, finished, publishFrozen } = twoProcesses();
  const thaw = publishFrozen();
  await finished(other.publish('orders', reminder));
  expect(await finished(other.delays.cancel('reminder'))).toBe('cancelled');
  expect(await thaw()).toMatchObject({ status: 'rejected', reason: { code: 'STORE_UNAVAILABLE' } });
  expect(await finished(other.delays.get('reminder'))).toMatchObject({ state: 'cancelled' });
});

test('a frozen publish replaces a message that was cancelled before the call', async () => {
  const { other, finished, publishFrozen } = twoProcesses();
  await finished(other.publish('orders', reminder));
  await finished(other.delays.cancel('reminder'));
  expect(await publishFrozen()()).toMatchObject({ status: 'fulfilled' });
  expect(await finished(other.delays.get('reminder'))).toMatchObject({ state: 'pending' });
});
