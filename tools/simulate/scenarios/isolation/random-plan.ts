import { calmBroker, calmCalls } from '../../engine/environment.ts';
import { choicesOf } from '../../engine/fault-plan.ts';
import type { MixedRelease } from '../../runner/scenario-seeds.ts';
import { withDimensions } from './dimensions.ts';
import { incidents, times } from './incidents.ts';
import { longRuns } from './long-runs.ts';
import { type Plan, scaledFlowControl } from './plan.ts';

const longRunsChance = 0.08;

/**
 * One incident, in a random setup and with a random selection of the dimensions. Long runs get no
 * dimensions, and do not occur beside the previous release, which aborts a handler after an hour.
 */
export function planOf(seed: number, release?: MixedRelease): Plan {
  const isLong = !release && choicesOf(seed, 'long handlers').isBelow(longRunsChance);
  const { pick, isBelow } = choicesOf(seed, 'setup');
  const delivery = pick('pull', 'pull', 'push');
  const {
    items,
    forMs,
    disasters = [],
    joinsAtMs = [],
    workers = 1,
    ...setup
  } = (isLong ? longRuns : pick(...incidents))(choicesOf(seed, 'incident'), delivery);
  const plan: Plan = {
    seed,
    troubledMs: forMs,
    spared: [],
    items,
    disasters,
    outages: [],
    joinsAtMs,
    calls: calmCalls,
    broker: calmBroker,
    handler: { fails: 0, slow: 0, slowMs: 0, killed: 0, frozen: 0 },
    skewsMs: times(workers, () => 0),
    setup: {
      aim: 'backlog',
      delivery,
      concurrency: pick(1, 2, 5, 20),
      flowControl: scaledFlowControl,
      transaction: isBelow(0.3),
      hasRetryOption: true,
      onPoison: 'retry',
      maxDeliveryAttempts: undefined,
      ...setup,
    },
  };
  return isLong ? plan : withDimensions(plan);
}
