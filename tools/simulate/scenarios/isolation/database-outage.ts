import { pause } from '../../../../src/shared/core/time.ts';
import { type Machine, unavailable } from '../../engine/machine.ts';
import type { Connection } from '../../fakes/firestore.ts';
import type { World } from './run.ts';

/** A machine's calls to the database. A call that begins during an outage never arrives. */
export const databaseCallsOf =
  ({ plan, sinceMs }: World, machine: Machine): Connection['call'] =>
  (what, apply) => {
    const nowMs = sinceMs();
    const outage = plan.outages.find(({ atMs, forMs }) => nowMs >= atMs && nowMs < atMs + forMs);
    if (!outage) return machine.call(what, apply);
    const waitMs = Math.min(outage.failsAfterMs, outage.atMs + outage.forMs - nowMs);
    return pause(machine.system.clock, Math.max(waitMs, 5)).then(() =>
      Promise.reject(unavailable()),
    );
  };
