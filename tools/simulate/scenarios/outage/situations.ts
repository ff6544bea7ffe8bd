import { commandOf, type Outcome } from './outcome.ts';
import type { Act } from './plan.ts';

const killsOf = (kind: Act['kind']) => (outcome: Outcome) => commandOf(outcome, kind)?.kills ?? 0;

const removedFrom = (collection: string) => (outcome: Outcome) =>
  outcome.removal.done.flatMap(({ found }) => found).filter((path) => path.startsWith(collection))
    .length;

/**
 * The situations that the runs must produce, so that no guarantee holds only because it was never
 * tested.
 */
export const situations: Readonly<Record<string, (outcome: Outcome) => number>> = {
  'blocked streams recover without a command': ({ plan, blockedAtMs }) =>
    Number(
      plan.setup.aim === 'outage' && plan.setup.onPoison === 'retry' && blockedAtMs.length > 0,
    ),
  'a command that unblocks streams is killed': killsOf('unblock'),
  'blocked streams are skipped in bulk': ({ letters }) =>
    letters.filter(({ reason }) => reason === 'skipped').length,
  'an erasure is killed and repeated': killsOf('erase'),
  'the removal of a consumer is killed and repeated': killsOf('remove'),
  'a removed consumer had parked messages': removedFrom('ptk-parked/'),
  'a removed consumer had stored retries': removedFrom('ptk-retries/'),
  'a removed consumer had dead letters': removedFrom('ptk-dead-letters/'),
  'a pause is killed and repeated': killsOf('pause'),
  'a replay is killed and repeated': killsOf('replay'),
  'a replay is cancelled': (outcome) => commandOf(outcome, 'cancelReplay')?.tries ?? 0,
  'a replay meets stored work after a pause': ({ plan }) => Number(plan.setup.downFromMs > 0),
  'the history of a replay is missing': ({ plan }) => Number(plan.setup.retainedFromMs > 0),
  'handlers send messages in a replay': ({ sent }) => sent.length,
  'Pub/Sub redelivers a discarded message': ({ discarded }) => discarded.size,
  'pushes continue under a dead-letter policy during a pause': ({ plan: { setup } }) =>
    Number(setup.delivery === 'push' && setup.maxDeliveryAttempts !== undefined),
  'a stream continues past a purged message': ({ plan, purged, effects }) =>
    plan.items.filter(
      ({ id, stream, atMs }) =>
        stream !== undefined &&
        purged.has(id) &&
        !effects.some((one) => one.id === id) &&
        effects.some((one) => one.stream === stream && one.atMs > atMs),
    ).length,
};
