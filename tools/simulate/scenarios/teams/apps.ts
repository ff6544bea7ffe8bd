import type { SubscribeOptions } from '../../../../src/connect/api.ts';
import { pause } from '../../../../src/shared/core/time.ts';
import { untilStarted } from '../../fakes/platform.ts';
import { extensionOptionOf } from '../../toolkit/connect.ts';
import { gapTimeoutMs } from '../../toolkit/settings.ts';
import { handlerOf } from './handler.ts';
import { subscriptionPath } from './names.ts';
import type { Setup, Subscriber } from './plan.ts';
import { type Process, startProcess } from './process.ts';
import type { World } from './run.ts';

/** A process that subscribes, relays and releases. */
export type App = Process & {
  readonly place: number;
  /** Alive, and nobody has called `close`. */
  isOpen(): boolean;
  /** Calls `close`, and exits some time after that has resolved. */
  shutDown(): Promise<void>;
};

/** A closed process stays alive for this long, to reveal any work that it has left running. */
const lingerMs = 20_000;

function optionsOf({ leaseMs, storeTimeoutMs }: Setup, { topic, consumer, onPoison }: Subscriber) {
  return {
    topic,
    consumer,
    dedup: { leaseMs, storeTimeoutMs },
    fifo: { leaseMs, storeTimeoutMs, gapTimeoutMs, onPoison },
  } satisfies SubscribeOptions;
}

export function startApp(world: World, place: number): App {
  const { plan, seen, time, broker, apps, sinceMs } = world;
  const service = plan.setup.places[place] ?? 'sales';
  const name = `${'ABC'[place]}${apps.filter((app) => app.place === place).length + 1}`;
  const process = startProcess(world, {
    name,
    service,
    skewMs: plan.skewsMs[place] ?? 0,
    relay: true,
  });
  const { machine, toolkit } = process;
  let isClosing = false;
  let subscribing = 0;

  const subscribe = async (subscriber: Subscriber) => {
    if (isClosing) return;
    const path = subscriptionPath(subscriber.name);
    const handle = handlerOf(world, process, place, subscriber);
    const options = { ...optionsOf(plan.setup, subscriber), ...extensionOptionOf(machine) };
    const mayCreate = !world.created.has(subscriber.name);
    subscribing += 1;
    await (subscriber.transaction
      ? toolkit.subscribe(path, handle, { ...options, transaction: true })
      : toolkit.subscribe(path, handle, options)
    ).finally(() => subscribing--);
    if (!isClosing && (mayCreate || !seen.subscribedAtMs.has(subscriber.name)))
      seen.subscribedAtMs.set(subscriber.name, sinceMs());
  };
  for (const subscriber of plan.setup.subscribers.filter((one) => one.service === service)) {
    const { atMs = 0, aheadMs = 0 } = subscriber.late ?? {};
    void pause(machine.system.clock, Math.max(atMs + aheadMs - sinceMs(), 0)).then(() =>
      untilStarted(process, 'subscribe', () => subscribe(subscriber)),
    );
  }

  const runs = () => seen.runs.filter((run) => run.machine === machine);
  return {
    ...process,
    place,
    isOpen: () => machine.isAlive() && !isClosing,
    async shutDown() {
      isClosing = true;
      // A frozen process gets its signal when it thaws.
      await pause(machine.system.clock, 0);
      const before = {
        wasSubscribing: subscribing > 0,
        wasHandling: runs().some(({ end }) => !end),
      };
      await process.finish('close');
      const begun = runs().length;
      const unstopped = runs().filter(({ end, signal }) => !end && !signal.aborted);
      await time.pause(lingerMs);
      const running = [...unstopped, ...runs().slice(begun)].map(({ id }) => id);
      seen.closed.push({ ...before, machine, running, stillPulls: broker.deliversTo(machine) });
      machine.kill();
    },
  };
}
