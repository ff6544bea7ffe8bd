import { type Checked, each, together } from '../../checks/guarantee.ts';
import type { Delivery } from '../../fakes/pubsub.ts';
import { lifeOf, neverMs } from './history.ts';
import type { Life, Outcome } from './outcome.ts';
import type { Item } from './plan.ts';
import { coveredBy, type Span } from './spans.ts';

// The limits here are those of "Flow control" in `docs/internals/delivery.md`.

/** The client's longest ack delay, and the way to Pub/Sub. The worker has let go by then. */
const answerMs = 40;

/** The simulated Pub/Sub sends the messages of ordering keys regardless of flow control. */
const heldBy = ({ plan, deliveries }: Outcome, { machine, endedAtMs = neverMs }: Life): Span[] =>
  plan.items
    .flatMap(({ id, orderingKey }) => (orderingKey ? [] : (deliveries.get(id) ?? [])))
    .filter((delivery) => delivery.machine === machine)
    .map(({ beganAtMs, end }) => ({
      fromMs: beganAtMs,
      untilMs: Math.min((end?.atMs ?? neverMs) - answerMs, endedAtMs),
    }))
    .filter(({ fromMs, untilMs }) => fromMs < untilMs);

const needsOnlySlot = ({ behaviour, stream, orderingKey }: Item): boolean =>
  !stream && !orderingKey && ['healthy', 'slow', 'long'].includes(behaviour);

/**
 * The first time at which a message may wait without a slot: for its turn, a batch, a connection, a
 * retry or the database, or as a redelivery.
 */
function firstWaitMs({ plan: { setup, items, outages }, deliveries }: Outcome): number {
  if (setup.batch || setup.connections) return 0;
  return Math.min(
    ...outages.map(({ atMs }) => atMs),
    ...items.map(
      (item) => deliveries.get(item.id)?.[needsOnlySlot(item) ? 1 : 0]?.beganAtMs ?? neverMs,
    ),
  );
}

export function checkHeldMessages(outcome: Outcome): Checked {
  const { delivery, concurrency: calls, batch, flowControl } = outcome.plan.setup;
  // A batch handler has a slot for each message of its calls, and of the batch that is filling.
  const concurrency = batch ? (calls + 1) * batch.size : calls;
  const narrow = 2 * concurrency + 4;
  // The scaled limit can be too small for the concurrency. The window then still has room to widen.
  const widest = Math.max(flowControl, narrow + concurrency + 4);
  const waitMs = firstWaitMs(outcome);
  return each(delivery === 'pull' ? outcome.lives : [], (life) => {
    const held = heldBy(outcome, life);
    const exceedsAtMs = (limit: number) => coveredBy(held, limit + 1)[0]?.fromMs ?? neverMs;
    const text = (limit: number) =>
      `${life.machine.name} held more than ${limit} messages at ${exceedsAtMs(limit)} ms`;
    if (exceedsAtMs(widest) < neverMs) return text(widest);
    return exceedsAtMs(narrow) < waitMs && `${text(narrow)}, and none waited without a slot`;
  });
}

/** Nothing freezes here and no extension is lost, so only a worker's end lets a delivery expire. */
function lossOf(outcome: Outcome, { machine, end }: Delivery): string | undefined {
  const { closingAtMs, endedAtMs } = lifeOf(outcome, machine) ?? {};
  if (!end || end.atMs >= (closingAtMs ?? endedAtMs ?? neverMs)) return undefined;
  const where = `on ${machine.name} at ${end.atMs} ms`;
  if (end.kind === 'expiry') return `expired ${end.isUnread ? 'unread ' : ''}${where}`;
  // In the other incidents, a nack can have a reason of its own.
  const isHealthy = outcome.plan.setup.aim === 'long runs';
  return end.kind === 'nack' && isHealthy ? `was nacked ${where}` : undefined;
}

export function checkStreamEnds(outcome: Outcome): Checked {
  if (outcome.streamEnds === 0) return together();
  return each([...outcome.deliveries], ([id, deliveries]) => {
    const losses = deliveries.flatMap((delivery) => lossOf(outcome, delivery) ?? []);
    const result = outcome.deadLetters.has(id) ? ', and is a dead letter' : '';
    return (
      losses.length > 0 && `${id} ${losses[0]}, lost ${losses.length} delivery attempts${result}`
    );
  });
}
