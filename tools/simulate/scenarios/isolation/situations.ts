import { recoveriesOf } from './crash-costs.ts';
import { killsOf, meetsOutage, neverMs, runsOf, spanOf } from './history.ts';
import { idlenessesOf, isOfNewWorker } from './idle-workers.ts';
import type { Outcome } from './outcome.ts';
import { hour, realFlowControl, slotsOf } from './plan.ts';

/**
 * The situations that the runs must produce, so that no guarantee holds only because it was never
 * tested.
 */
export const situations: Readonly<Record<string, (outcome: Outcome) => number>> = {
  'a stream is diverted beside healthy messages': ({ diverted }) => Number(diverted.size > 0),
  'a blocked stream has a backlog beyond the flow control': ({ plan, parked }) =>
    Number(plan.setup.onPoison === 'block' && parked > 0),
  'a worker dies five times under a dead-letter policy': (outcome) =>
    Number(outcome.plan.setup.maxDeliveryAttempts !== undefined && killsOf(outcome).length >= 5),
  'the only slot is shared with a backlog': ({ plan: { setup } }) =>
    Number(setup.concurrency === 1 && setup.aim === 'backlog'),
  'a backlog exceeds the real flow control': ({ plan: { setup, items } }) =>
    Number(setup.flowControl === realFlowControl && items.length > realFlowControl),
  'a new worker is idle while streams wait for the connections of another': (outcome) =>
    slotsOf(outcome.plan.setup) < outcome.plan.setup.concurrency
      ? idlenessesOf(outcome).filter(isOfNewWorker).length
      : 0,
  'a message starts again after its fifth crash': (outcome) =>
    recoveriesOf(outcome).filter(({ crashes }) => crashes === 5).length,
  'a worker with batches dies with a message that has not started': (outcome) =>
    recoveriesOf(outcome).filter(
      ({ item, untilMs }) =>
        outcome.plan.setup.batch && runsOf(outcome, item)[0]?.call.beganAtMs === untilMs,
    ).length,
  'a redelivery runs without the database under a dead-letter policy': (outcome) =>
    outcome.runs.filter(
      ({ id, call }) =>
        outcome.plan.setup.maxDeliveryAttempts !== undefined &&
        (outcome.deliveries.get(id)?.[1]?.beganAtMs ?? neverMs) <= call.beganAtMs &&
        meetsOutage(outcome, spanOf(outcome, call)),
    ).length,
  'a handler runs for more than an hour': ({ calls }) =>
    calls.filter(({ beganAtMs, endedAtMs = 0 }) => endedAtMs - beganAtMs > hour).length,
  'a delivery waits for more than an hour for its handler': ({ runs, deliveries }) =>
    runs.filter(
      ({ id, call }) => call.beganAtMs - (deliveries.get(id)?.at(-1)?.beganAtMs ?? neverMs) > hour,
    ).length,
  'a closing worker hands back a message': ({ deliveries, lives }) =>
    [...deliveries.values()]
      .flat()
      .filter(
        ({ machine, end }) =>
          end?.kind === 'nack' &&
          lives.some(
            (life) => life.machine === machine && (life.closingAtMs ?? neverMs) <= end.atMs,
          ),
      ).length,
};
