import { excused } from '../../checks/exceptions.ts';
import { type Checked, each } from '../../checks/guarantee.ts';
import { lifeOf, meetsOutage, neverMs, runsOf } from './history.ts';
import type { Outcome } from './outcome.ts';

/**
 * A dead letter takes several nacks in a row, which few runs produce. This check therefore covers
 * each delivery that a pull ends during an outage, unless the worker is closing. Streams and
 * ordering keys need the database, and are left to the check of dead letters.
 */
export function checkKeptDeliveries(outcome: Outcome): Checked {
  const { items, setup } = outcome.plan;
  const isCharged = setup.delivery === 'pull' && setup.maxDeliveryAttempts !== undefined;
  const mayBeClaimed = (atMs: number, attempt: number) =>
    excused(
      'claimBeforeOutage',
      attempt !== setup.maxDeliveryAttempts &&
        !meetsOutage(outcome, { fromMs: atMs, untilMs: atMs }),
    );
  const ended = items
    .filter(({ stream, orderingKey }) => isCharged && !stream && !orderingKey)
    .flatMap((item) =>
      (outcome.deliveries.get(item.id) ?? []).flatMap(({ machine, beganAtMs, end }, index) =>
        end &&
        !mayBeClaimed(beganAtMs, index + 1) &&
        end.atMs < (lifeOf(outcome, machine)?.closingAtMs ?? neverMs) &&
        meetsOutage(outcome, { fromMs: end.atMs, untilMs: end.atMs })
          ? [{ item, ...end }]
          : [],
      ),
    );
  return each(
    ended,
    ({ item, kind, atMs }) =>
      kind === 'nack' &&
      runsOf(outcome, item).every(({ call }) => call.beganAtMs > atMs) &&
      `${item.id} was nacked at ${atMs} ms, and no handler had been given it`,
  );
}
