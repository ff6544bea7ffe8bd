import type { Toolkit } from '../../../../src/connect/api.ts';
import type { Log } from '../../../../src/shared/core/ports.ts';
import { pause } from '../../../../src/shared/core/time.ts';
import type { Placed } from '../../engine/process-faults.ts';
import { untilStarted } from '../../fakes/platform.ts';
import { connectOn, extensionOptionOf, type Limits } from '../../toolkit/connect.ts';
import { hostOf } from '../../toolkit/ports.ts';
import { gapTimeoutMs } from '../../toolkit/settings.ts';
import { subscriptionPath } from '../teams/names.ts';
import { handlerOf } from './handler.ts';
import { watchParkings } from './parking-faults.ts';
import type { Setup, Subscriber } from './plan.ts';
import type { World } from './run.ts';

export type App = Placed & {
  readonly toolkit: Toolkit;
  /** Pauses the subscriptions that have started. */
  pauseFor(ms: number): Promise<void>;
};

/** The options that `subscribe` and `receive` share. */
export function optionsOf({ leaseMs, storeTimeoutMs }: Setup, subscriber: Subscriber) {
  const { transaction, retry, batch, concurrency, perSecond, timeout, hasNoOnPoison } = subscriber;
  return {
    topic: 'orders',
    transaction,
    retry,
    concurrency,
    batch,
    ...(perSecond && { rate: { perSecond, ...(subscriber.sharesRate && { shared: true }) } }),
    ...(timeout?.option === 'timeoutMs' && { timeoutMs: timeout.ms }),
    dedup: { leaseMs, storeTimeoutMs },
    fifo: {
      leaseMs,
      storeTimeoutMs,
      gapTimeoutMs,
      ...(!hasNoOnPoison && { onPoison: 'deadLetter' }),
    },
  };
}

export function limitsIn({ subscribers }: Setup, path: string): Limits {
  const { timeout } = subscribers.find(({ name }) => subscriptionPath(name) === path) ?? {};
  return timeout?.option === 'maxRunMs' ? { dedup: { maxRunMs: timeout.ms } } : {};
}

/** A process that publishes, relays, and subscribes to every subscription. */
export function startApp(world: World, place: number): App {
  const { plan, seen, apps, redis, broker, queue, sinceMs, tell } = world;
  const { store, isCompact, subscribers } = plan.setup;
  const name = `${'ABC'[place]}${apps.filter((app) => app.place === place).length + 1}`;
  const skewMs = plan.skewsMs[place] ?? 0;
  const machine = world.startMachine(name, skewMs);
  const { clock } = machine.system;
  seen.machines.push(machine);
  tell(() => `${name} begins${skewMs ? `, its clock ${skewMs} ms ahead` : ''}`);
  const noted = (fields: object, text: string) =>
    tell(() => `${name}: ${text}${'reason' in fields ? ` (${fields.reason})` : ''}`);
  const log: Log = { debug() {}, info: noted, warn: noted, error: noted };
  const documents = watchParkings(world, machine, place);
  const host = hostOf(
    machine,
    { documents, redis, broker, publisher: broker.publisher, queue },
    log,
  );
  const toolkit = connectOn(
    host,
    {
      store,
      relay: true,
      numbering: isCompact ? 'compact' : 'outbox',
      ...(plan.setup.namesOnlyRedis ? { namesDatabase: false } : { deadLetterTopic: 'dead' }),
      limitsOf: (path) => limitsIn(plan.setup, path),
    },
    {},
  );

  let isClosing = false;
  let isPaused = false;
  const subscriptions: { pause(): void; resume(): void }[] = [];
  for (const subscriber of subscribers) {
    const handle = handlerOf(world, host, place, subscriber);
    // The same handler serves every overload, so no single overload fits these options.
    const options = {
      ...optionsOf(plan.setup, subscriber),
      ...extensionOptionOf(machine),
    } as never;
    void untilStarted(host, 'subscribe', async () => {
      if (!isClosing)
        subscriptions.push(
          await toolkit.subscribe(subscriptionPath(subscriber.name), handle, options),
        );
    });
  }

  return {
    machine,
    place,
    toolkit,
    isOpen: () => machine.isAlive() && !isClosing,
    async pauseFor(ms) {
      await pause(clock, 0);
      if (isPaused || subscriptions.length < subscribers.length) return;
      isPaused = true;
      const span = { machine, fromMs: sinceMs(), untilMs: Number.POSITIVE_INFINITY };
      seen.paused.push(span);
      tell(() => `${name} pauses for ${ms} ms`);
      for (const subscription of subscriptions) subscription.pause();
      await pause(clock, ms);
      span.untilMs = sinceMs();
      isPaused = false;
      for (const subscription of subscriptions) subscription.resume();
    },
    async shutDown() {
      isClosing = true;
      // A frozen process gets its signal when it thaws.
      await pause(clock, 0);
      tell(() => `${name}: calls close`);
      seen.closing.push({ machine, atMs: sinceMs() });
      await toolkit.close();
      machine.kill();
    },
  };
}
