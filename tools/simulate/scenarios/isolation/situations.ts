import type { Outcome } from './outcome.ts';

/** What the runs must bring about, so that the promises are not kept for lack of events. */
export const situations: Readonly<Record<string, (outcome: Outcome) => number>> = {
  'a stream is diverted beside healthy messages': ({ diverted }) => Number(diverted.size > 0),
  'a blocked stream has a backlog beyond the flow control': ({ plan, parked }) =>
    Number(plan.setup.onPoison === 'block' && parked > 0),
  'a worker dies five times under a dead-letter policy': ({ plan, machines }) =>
    Number(plan.setup.maxDeliveryAttempts !== undefined && machines.length > 5),
  'the only slot is shared with a backlog': ({ plan: { setup } }) =>
    Number(setup.concurrency === 1 && setup.aim === 'backlog'),
};
