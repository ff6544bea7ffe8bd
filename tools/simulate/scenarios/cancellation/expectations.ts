import type { Copy, Outcome } from './outcome.ts';
import { cancellationNames, type InstructionName, type Item } from './plan.ts';
import { isMessage } from './publishers.ts';

/** What protocol 5.3 says about the message of a delay id that was published last. */
export interface Expectation {
  readonly item: Item;
  readonly last: InstructionName;
  /** `open`: the protocol lets the order of the deliveries decide. */
  readonly fate: 'released' | 'cancelled' | 'open';
  readonly effects: readonly Effect[];
  /**
   * No instruction can have cancelled or replaced a copy of the message, so its sequence number
   * gets no tombstone.
   */
  readonly isUndisturbed: boolean;
}

/** The effect of all copies of one cancellation on the last copy of the message. */
type Effect = 'precedes' | 'ends' | 'ends as a repeat' | 'spares' | 'ends an earlier copy' | 'open';

function effectOf(
  copies: readonly Copy[],
  message: InstructionName,
  name: InstructionName,
): Effect {
  const first = copies.findIndex((copy) => copy.name === message);
  const last = copies.findLastIndex((copy) => copy.name === message);
  const between = (from: number, to?: number) =>
    copies.slice(from, to).filter((copy) => copy.name === name);
  const [before, since, after] = [between(0, first), between(first), between(last)];
  if (since.length === 0) return 'precedes';
  const hasArrivedFirst = ({ ackedAtMs }: Copy) =>
    since.every(({ arrivedAtMs }) => ackedAtMs < arrivedAtMs);
  if (before.some(hasArrivedFirst)) return 'spares';
  if (after.length === 0) return 'ends an earlier copy';
  if (before.length > 0) return 'open';
  return after.length === since.length ? 'ends' : 'ends as a repeat';
}

/**
 * The expectation for each delay id whose instructions were all acked before any of its messages
 * was due.
 */
export const expectationsOf = ({ plan, copies: all }: Outcome): Expectation[] =>
  plan.items.flatMap((item) => {
    const copies = all.filter(({ id }) => id === item.id);
    const messages = copies.map(({ name }) => name).filter(isMessage);
    const last = messages.at(-1);
    const firstDueMs = Math.min(...copies.map(({ dueAtMs }) => dueAtMs));
    if (!last || copies.some(({ ackedAtMs }) => ackedAtMs >= firstDueMs)) return [];
    const effects = cancellationNames.map((name) => effectOf(copies, last, name));
    const isEnded = effects.includes('ends') || effects.includes('ends as a repeat');
    const fate = isEnded ? 'cancelled' : effects.includes('open') ? 'open' : 'released';
    const isUndisturbed =
      messages.slice(messages.indexOf(last)).every((name) => name === last) &&
      effects.every((effect) => effect === 'precedes' || effect === 'spares');
    return { item, last, fate, effects, isUndisturbed };
  });
