import type { Receiver, Toolkit } from '../../../../src/connect/api.ts';
import { shutdownLimits } from '../../../../src/runtime/shutdown.ts';
import type { Log } from '../../../../src/shared/core/ports.ts';
import { untilStarted } from '../../fakes/platform.ts';
import { connectOn } from '../../toolkit/connect.ts';
import { type Host, hostOf } from '../../toolkit/ports.ts';
import { queue as queueName } from '../../toolkit/settings.ts';
import { limitsIn, optionsOf } from '../retries/apps.ts';
import { handlerOf } from '../retries/handler.ts';
import { isOf, type Run } from '../retries/outcome.ts';
import { watchParkings } from '../retries/parking-faults.ts';
import { subscriptionPath } from '../teams/names.ts';
import { endpointOf } from './callers.ts';
import type { Purpose } from './outcome.ts';
import { isOut, repliesOf } from './publishers.ts';
import type { World } from './run.ts';
import { servicesOf } from './services.ts';

/** The user's program, which serves the requests of an instance. */
export type Program = Host & {
  readonly toolkit: Toolkit;
  readonly receivers: ReadonlyMap<string, Receiver>;
};

export type Instance = Pick<Host, 'machine'> & {
  readonly place: number;
  /** Whether the instance is alive, and the front end still routes requests to it. */
  isOpen(): boolean;
  /** Runs a request once the program has started. */
  serve<T>(purpose: Purpose, work: (program: Program) => Promise<T>): Promise<T>;
  /** SIGTERM, and SIGKILL 10 s later. */
  terminate(): void;
};

export const graceMs = 10_000;
/** The longest time that a request takes from the front end to an instance. */
const routingMs = 10;

const mayStart = ({ kind, subscription }: Purpose, { subscriber }: Run): boolean =>
  kind === 'tick' || subscription === subscriber.name;

/**
 * One instance of the service: it connects, receives every subscription, and calls `close` on
 * SIGTERM.
 */
export function startInstance(world: World, place: number): Instance {
  const { plan, seen, instances, time, sinceMs, tell } = world;
  const { store, isCompact, subscribers, hasQueue, hasWakeUps, form } = plan.setup;
  const name = `${'ABC'[place]}${instances.filter((one) => one.place === place).length + 1}`;
  const skewMs = plan.skewsMs[place] ?? 0;
  const machine = world.startMachine(name, skewMs);
  seen.machines.push(machine);
  tell(() => `${name} begins${skewMs ? `, its clock ${skewMs} ms ahead` : ''}`);
  const noted = (fields: object, text: string) => {
    tell(() => `${name}: ${text}${'reason' in fields ? ` (${fields.reason})` : ''}`);
    if (text === 'wake-up not created; the next tick finishes what is left') world.askForTick();
  };
  const log: Log = { debug() {}, info: noted, warn: noted, error: noted };
  const documents = watchParkings(world, machine, place);
  const host = hostOf(machine, servicesOf({ ...world, documents }, name), log);
  const options = {
    store,
    relay: true,
    numbering: isCompact ? 'compact' : 'outbox',
    deadLetterTopic: 'dead',
    limitsOf: (path: string) => limitsIn(plan.setup, path),
  } as const;
  const toolkit = connectOn(host, options, {
    K_SERVICE: 'shop',
    ...(hasQueue && { TASK_QUEUES: queueName }),
    // The repair of a mixed run asks for this variable if no service has registered the queue.
    ...(hasQueue && plan.release && { RELEASE_SERVICE: 'default' }),
  });

  const unanswered = new Set<Purpose>();
  let state: 'open' | 'closing' | 'closed' = 'open';
  let isRouted = true;
  let handlersEndAtMs = Number.POSITIVE_INFINITY;
  const isCovered = (run: Run) => [...unanswered].some((purpose) => mayStart(purpose, run));

  const receivers = new Map<string, Receiver>();
  const starts = subscribers.map((subscriber) => {
    const handle = handlerOf(world, host, place, subscriber, repliesOf(world, toolkit, subscriber));
    const watched: typeof handle = (...call) => {
      const handling = handle(...call);
      const run = seen.runs.at(-1);
      if (run && (state === 'closed' || !isCovered(run))) seen.strays.push({ run, what: 'began' });
      // A retried dead letter is exempt from the order of its stream.
      for (const one of run?.call ?? [])
        if (seen.repaired.some(isOf(one))) Object.assign(one, { stream: undefined });
      return handling;
    };
    const endpoint = form === 'event' && hasWakeUps && { endpoint: endpointOf(subscriber.name) };
    // The same handler serves every overload, so no single overload fits these options.
    const given = {
      ...optionsOf(plan.setup, subscriber),
      token: 'platform',
      ...endpoint,
    } as never;
    return untilStarted(host, 'receive', async () => {
      if (state === 'open')
        receivers.set(
          subscriber.name,
          await toolkit.receive(subscriptionPath(subscriber.name), watched, given),
        );
    });
  });
  const started = Promise.all(starts);

  let knownEffects = seen.effects.length;
  const afterAnswer = () => {
    for (const run of seen.runs.filter(
      (one) => one.machine === machine && !one.end && !isCovered(one),
    )) {
      // After its timeout, `close` abandons a handler that ignores its signal, and answers the
      // request.
      if (sinceMs() >= handlersEndAtMs && run.signal.aborted)
        Object.assign(run, { end: 'interrupted', endedAtMs: sinceMs() });
      else seen.strays.push({ run, what: 'went on' });
    }
    if (unanswered.size > 0) return;
    for (const { id, machine: where, subscriber } of seen.effects.slice(knownEffects)) {
      const key = where === machine && subscriber === subscribers[0] && world.sentKeys.get(id);
      if (key) seen.sends.push({ id, isOut: isOut(world, key) });
    }
    knownEffects = seen.effects.length;
    if (state === 'closed') machine.exit();
  };

  const sendSigterm = () => {
    state = 'closing';
    handlersEndAtMs = sinceMs() + shutdownLimits.handlersMs;
    const close: World['seen']['closes'][number] = {
      machine,
      atMs: sinceMs(),
      wasBusy: unanswered.size > 0,
    };
    seen.closes.push(close);
    tell(() => `${name} gets SIGTERM`);
    machine.resume();
    machine.here(async () => {
      seen.closing.push({ machine, atMs: sinceMs() });
      await toolkit.close();
      close.tookMs = sinceMs() - close.atMs;
      state = 'closed';
      if (unanswered.size === 0) machine.exit();
    });
    time.at(time.nowMs() + graceMs, () => {
      if (!machine.isAlive()) return;
      tell(() => `${name} is killed, ${graceMs} ms after SIGTERM`);
      machine.kill();
    });
  };

  return {
    machine,
    place,
    isOpen: () => machine.isAlive() && isRouted,
    async serve(purpose, work) {
      unanswered.add(purpose);
      try {
        await new Promise<void>((resolve) => machine.here(resolve));
        await started;
        if (receivers.size < subscribers.length)
          throw new Error(`${name} was ended before it had started`);
        return await work({ ...host, toolkit, receivers });
      } finally {
        unanswered.delete(purpose);
        afterAnswer();
      }
    },
    terminate() {
      isRouted = false;
      if (!plan.setup.waitsForRouted) return sendSigterm();
      void started.then(() => time.pause(routingMs)).then(sendSigterm);
    },
  };
}
