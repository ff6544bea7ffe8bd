import { isCalm } from '../../engine/fault-plan.ts';
import type { Machine } from '../../engine/machine.ts';
import type { Strike } from '../../engine/process-faults.ts';
import { minute } from '../basic/plan.ts';
import { type Instance, type Program, startInstance } from './instance.ts';
import type { Purpose, Seen } from './outcome.ts';
import type { World } from './run.ts';

/**
 * Cloud Run's front end: it starts instances on demand, gives them CPU during requests, and ends
 * them.
 */
export type Front = {
  /**
   * The front end's machine, which never fails. Pub/Sub, Cloud Tasks and users call this machine.
   */
  readonly machine: Machine;
  /** Rejects if the instance dies, or does not answer in time. */
  request<T>(purpose: Purpose, work: (program: Program) => Promise<T>): Promise<T>;
  readonly strike: Strike;
};

/** The requests for which an instance has CPU, and the timer that ends an idle instance. */
type Load = { readonly requests: Set<() => void>; abandoned: number; cancelIdle?: () => void };

/** Cloud Run's default. */
const requestTimeoutMs = 5 * minute;
/** The probability that a request gets a new instance although others are running. */
const scaleOut = 0.2;

export function createFront(world: World): Front {
  const { plan, seen, instances, time, sinceMs, isTroubled, tell } = world;
  const { idleMs, keepsCpu, endsAtDeadline, leaseMs: ackDeadlineMs } = plan.setup;
  const dice = world.diceOf('front end');
  const loads = new Map<Instance, Load>();

  const running = (): Instance[] => {
    for (const instance of loads.keys()) if (!instance.isOpen()) loads.delete(instance);
    return [...loads.keys()];
  };

  const route = (open: readonly Instance[]): readonly [Instance, Load] => {
    const free = [...plan.skewsMs.keys()].filter(
      (place) => !open.some((one) => one.place === place),
    );
    const chosen =
      free.length > 0 && dice.isBelow(scaleOut) ? undefined : open[dice.below(open.length)];
    const instance = chosen ?? startInstance(world, free[dice.below(free.length)] ?? 0);
    const load = loads.get(instance) ?? { requests: new Set(), abandoned: 0 };
    if (!chosen) {
      instances.push(instance);
      void instance.machine.killed.then(() => [...load.requests].map((fail) => fail()));
    }
    loads.set(instance, load);
    return [instance, load];
  };

  const strike: Strike = ({ kind, place, forMs }, machine) => {
    const instance = machine
      ? instances.findLast((one) => one.machine === machine)
      : running().find((one) => one.place === place);
    if (kind === 'outage') return world.beginOutage(forMs);
    if (!instance?.machine.isAlive()) return;
    if (kind === 'freeze') instance.machine.freeze(time.nowMs() + forMs);
    else if (kind === 'kill') {
      tell(() => `${instance.machine.name} is killed`);
      instance.machine.kill();
    } else if (instance.isOpen()) instance.terminate();
  };

  const mayStrike = ({ machine }: Instance) => {
    const disaster = plan.disasters[dice.below(plan.disasters.length)];
    if (
      disaster &&
      disaster.kind !== 'outage' &&
      isTroubled() &&
      dice.strikes('request struck', plan.struckRequests)
    )
      time.at(time.nowMs() + dice.below(dice.isBelow(0.5) ? 150 : 700), () =>
        strike(disaster, machine),
      );
  };

  for (const collection of plan.crashes.collections)
    world.documents.onCommit(collection, () => {
      if (
        !isTroubled() ||
        !dice.strikes(`crash after a commit to ${collection}`, plan.crashes.chance)
      )
        return;
      for (const [{ machine, place }, { requests }] of loads)
        if (requests.size > 0) strike({ kind: 'kill', place, forMs: 0 }, machine);
    });

  const rest = (instance: Instance, load: Load) => {
    const { machine } = instance;
    if (load.requests.size > 0 || !instance.isOpen()) return;
    if (!keepsCpu) machine.suspend(load.abandoned > 0);
    load.cancelIdle = time.at(time.nowMs() + idleMs, () => {
      if (!instance.isOpen()) return;
      if (isCalm(plan) || load.abandoned > 0 || dice.isBelow(0.5)) return instance.terminate();
      tell(() => `${machine.name} is idle, and gets SIGKILL`);
      // In an outage, an idle instance may still have the result of a handler to write.
      if (world.isDown()) machine.kill();
      else machine.exit();
    });
  };

  return {
    machine: world.startMachine('front', 0),
    strike,
    request: (purpose, work) =>
      new Promise((resolve, reject) => {
        const open = running();
        const [instance, load] = route(open);
        const request: Seen['requests'][number] = {
          ...purpose,
          atMs: sinceMs(),
          isFromZero: open.length === 0,
        };
        seen.requests.push(request);
        const end = () => {
          cancelTimeout();
          request.tookMs = sinceMs() - request.atMs;
          load.requests.delete(fail);
          rest(instance, load);
        };
        const fail = () => {
          end();
          reject(new Error(`${instance.machine.name} gave no answer`));
        };
        const cancelTimeout = time.at(
          time.nowMs() +
            (endsAtDeadline && purpose.kind === 'push' ? ackDeadlineMs : requestTimeoutMs),
          () => {
            tell(() => `the platform gives up a ${purpose.kind} on ${instance.machine.name}`);
            request.isAbandoned = true;
            load.abandoned += 1;
            fail();
          },
        );
        load.requests.add(fail);
        load.cancelIdle?.();
        instance.machine.resume();
        mayStrike(instance);
        void instance
          .serve(request, work)
          .then(resolve, reject)
          .then(() => {
            if (request.isAbandoned) load.abandoned -= 1;
            else end();
          });
      }),
  };
}
