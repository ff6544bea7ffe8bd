import { expect, test } from 'vitest';
import { cancellation, delayed, ordersOf, setUp } from '../support/cancellations.ts';

// The tests describe what was published as a string: M is a message, R its replacement, and C their
// cancellation. A character that occurs again is a duplicate publish.

const instructions: Record<string, Record<string, string>> = {
  M: delayed('M'),
  R: delayed('R'),
  C: cancellation,
};

/**
 * All strings of M, R and C of this length. M and R are interchangeable, so strings in which R
 * comes before the first M are left out.
 */
const sequencesOf = (length: number): string[] =>
  length === 0
    ? ['']
    : sequencesOf(length - 1).flatMap((start) =>
        [...(start.includes('M') ? 'MRC' : 'MC')].map((next) => start + next),
      );

/**
 * A reference model of the cancellation rule in protocol section 5.3.
 * @returns the messages that should be published when they are due
 */
function model(sequence: string, order: readonly number[]): string[] {
  const arrived: number[] = [];
  const copiesOf = (letter: string | undefined) => arrived.filter((at) => sequence[at] === letter);
  let [latest, isEnded] = [-1, false];
  for (const index of order) {
    const isRepeatedCancellation = sequence[index] === 'C' && copiesOf('C').length > 0;
    arrived.push(index);
    if (index > latest && !isRepeatedCancellation) [latest, isEnded] = [index, false];
    const followsFirstCopy = Math.min(...copiesOf('C')) > Math.min(...copiesOf(sequence[latest]));
    isEnded ||=
      sequence[latest] === 'C' || (followsFirstCopy && Math.max(...copiesOf('C')) > latest);
  }
  return isEnded ? [] : [sequence.charAt(latest)];
}

/**
 * The messages that should be published, for the cases in which the result follows from the
 * cancellation rule without simulating each arrival. Otherwise `undefined`.
 */
function expectedOf(sequence: string, order: readonly number[]): string[] | undefined {
  const last = sequence.replaceAll('C', '').slice(-1);
  if (last === '') return [];
  if (!sequence.endsWith('C')) return [last];
  if (sequence.indexOf(last) < sequence.indexOf('C')) return [];
  const firstArrived = order.find((index) => sequence[index] === 'C') ?? 0;
  return firstArrived < sequence.indexOf(last) ? [last] : undefined;
}

test.each([1, 2, 3, 4, 5].flatMap(sequencesOf))(
  '%s follows the rule in every delivery order',
  async (sequence) => {
    const published = [...sequence].map((letter) => instructions[letter] ?? {});
    for (const order of ordersOf([...published.keys()])) {
      const { deliver, releaseAll } = await setUp(published);
      for (const index of order) await deliver(index);
      const released = await releaseAll();
      expect(released, `order ${order}`).toEqual(model(sequence, order));
      const certain = expectedOf(sequence, order);
      if (certain) expect(released, `order ${order}`).toEqual(certain);
    }
  },
);
