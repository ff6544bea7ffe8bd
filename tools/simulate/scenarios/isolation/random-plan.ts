import { calmBroker, calmCalls } from '../../engine/environment.ts';
import { choicesOf } from '../../engine/fault-plan.ts';
import { withDimensions } from './dimensions.ts';
import { incidents, times } from './incidents.ts';
import { type Plan, scaledFlowControl } from './plan.ts';

/** One incident, in a random setup and with a random selection of the dimensions. */
export function planOf(seed: number): Plan {
  const { pick, isBelow } = choicesOf(seed, 'setup');
  const delivery = pick('pull', 'pull', 'push');
  const {
    items,
    forMs,
    disasters = [],
    joinsAtMs = [],
    workers = 1,
    ...setup
  } = pick(...incidents)(choicesOf(seed, 'incident'), delivery);
  return withDimensions({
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
  });
}
