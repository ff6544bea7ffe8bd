import type { Toolkit } from '../../../../src/connect/api.ts';
import type { Delivered } from '../../../../src/entry/index.ts';
import type { Log } from '../../../../src/shared/core/ports.ts';
import { pause } from '../../../../src/shared/core/time.ts';
import type { Machine } from '../../engine/machine.ts';
import type { Placed } from '../../engine/process-faults.ts';
import { untilStarted } from '../../fakes/platform.ts';
import { openOn } from '../../toolkit/connect.ts';
import { type Host, hostOf } from '../../toolkit/ports.ts';
import { minute } from '../basic/plan.ts';
import { subscriptionPath } from '../teams/names.ts';
import { type Publishing, starvedStream } from './plan.ts';
import type { World } from './run.ts';

export const subscriptionName = 'accounts';

/** @param longestCallMs how long a database call may take */
export function hostIn(world: World, machine: Machine, longestCallMs = 0): Host {
  const dice = world.diceOf(`database of ${machine.name}`);
  const slowCall: Machine['call'] = async (...call) => {
    await pause(machine.system.clock, dice.below(longestCallMs));
    return machine.call(...call);
  };
  const noted = (fields: object, text: string) =>
    world.tell(() => `${machine.name}: ${text}${'reason' in fields ? ` (${fields.reason})` : ''}`);
  const log: Log = { debug() {}, info() {}, warn: noted, error: noted };
  return hostOf(
    machine,
    { ...world, flowControl: 160, ...(longestCallMs > 0 && { callDatabase: slowCall }) },
    log,
  );
}

/** A host whose store hides the parked messages of the starved stream. */
function blindHost({ ports, ...host }: Host): Host {
  const store: typeof ports.store = async () => {
    const { cursors, ...others } = await ports.store();
    const blind: typeof cursors = {
      ...cursors,
      lowest: async (consumer, stream) =>
        stream === starvedStream ? undefined : cursors.lowest(consumer, stream),
      async *due(...call) {
        for await (const one of cursors.due(...call)) if (one.stream !== starvedStream) yield one;
      },
    };
    return { ...others, cursors: blind };
  };
  return { ...host, ports: { ...ports, store } };
}

export function startWorker(world: World, place: number): Placed {
  const { concurrency, transaction, handlerMs, fault } = world.plan.setup;
  const name = `${'ABC'[place]}${world.workers.filter((one) => one.place === place).length + 1}`;
  // A worker of the last release reports no waits, so its backlog looks like a fault.
  const machine = world.startMachine(name, 0, false);
  const host = hostIn(world, machine);
  const { toolkit } = openOn(fault === 'overtaken' ? blindHost(host) : host, { relay: false }, {});
  const handle = async ({ publishTimeMs = 0 }: Delivered) => {
    await pause(machine.system.clock, handlerMs);
    world.handledAtMs.push(world.sinceMs());
    if (world.time.nowMs() - publishTimeMs > minute) world.backlog.endMs = world.sinceMs();
  };
  const options = { topic: 'orders', concurrency, transaction, fifo: { startAt: 1 } };
  void untilStarted(host, 'subscribe', () =>
    toolkit.subscribe(subscriptionPath(subscriptionName), handle, options),
  );
  let isClosing = false;
  return {
    machine,
    place,
    isOpen: () => machine.isAlive() && !isClosing,
    async shutDown() {
      world.tell(() => `${name}: calls close`);
      isClosing = true;
      await toolkit.close();
      machine.exit();
    },
  };
}

export function publish(toolkit: Toolkit, publishing: Publishing) {
  const { atMs, topic = 'orders', messages, streams, delayMs, isInTransaction } = publishing;
  const all = Array.from({ length: messages }, (_, index) => ({
    key: `${atMs}/${index}`,
    text: 'x',
    ...(streams && { stream: `customer-${index % streams}` }),
    ...(delayMs && { delayMs }),
  }));
  return isInTransaction
    ? toolkit.transaction((transaction) => toolkit.publish(topic, all, { transaction }))
    : toolkit.publish(topic, all);
}
