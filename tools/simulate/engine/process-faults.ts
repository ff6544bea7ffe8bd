import { pause } from '../../../src/shared/core/time.ts';
import type { Stage } from './environment.ts';
import type { Disaster, TroubledPlan } from './fault-plan.ts';
import type { Machine } from './machine.ts';
import type { Dice } from './random.ts';

/** A subscriber process, which is replaced when it ends. */
export type Placed = {
  readonly machine: Machine;
  readonly place: number;
  /** Alive, and nobody has called `close`. */
  isOpen(): boolean;
  /** Calls `close`, and exits some time after that has resolved. */
  shutDown(): Promise<void>;
};

/** @param machine the target, if it may no longer be the latest process in its place */
export type Strike = (disaster: Omit<Disaster, 'atMs'>, machine?: Machine) => void;

/**
 * Returns a function that applies a disaster to these processes, and adds their replacements to the
 * list.
 */
export const strikesOn =
  <App extends Placed>(
    { time, tell, beginOutage }: Stage,
    apps: App[],
    start: (place: number) => App,
  ): Strike =>
  ({ kind, place, forMs }, machine) => {
    const app = apps.findLast((one) => (machine ? one.machine === machine : one.place === place));
    if (kind === 'outage') beginOutage(forMs);
    else if (kind === 'freeze' && app?.machine.isAlive()) app.machine.freeze(time.nowMs() + forMs);
    else if (app?.isOpen()) {
      if (kind === 'restart') void app.shutDown();
      else {
        tell(() => `${app.machine.name} is killed`);
        app.machine.kill();
      }
      time.at(time.nowMs() + forMs, () => apps.push(start(place)));
    }
  };

type Troubled = { readonly plan: TroubledPlan; readonly strike: Strike; isTroubled(): boolean };

/** A point in a handler at which its process may be killed or frozen. */
export const handlerStops =
  (
    { plan, strike, isTroubled }: Troubled,
    { machine, place }: Pick<Placed, 'machine' | 'place'>,
    dice: Dice,
  ) =>
  async (when: string): Promise<void> => {
    const strikes = (what: string, chance: number) =>
      isTroubled() && dice.strikes(`${what} ${when}`, chance / 2);
    if (strikes('killed', plan.handler.killed))
      strike({ kind: 'kill', place, forMs: dice.below(60_000) }, machine);
    else if (strikes('frozen', plan.handler.frozen))
      strike({ kind: 'freeze', place, forMs: dice.below(150_000) }, machine);
    // A stopped process must not continue past this point.
    await pause(machine.system.clock, 0);
  };
