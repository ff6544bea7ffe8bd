import { attribute } from '../../../../src/shared/core/message.ts';
import { each, type SimulatedPromise, together } from '../../checks/guarantee.ts';
import { releasePromise } from '../../checks/releases.ts';
import { expectationsOf } from './expectations.ts';
import { keyOf, type Outcome } from './outcome.ts';
import { messagesOf } from './publishers.ts';

const isReleased = ({ published }: Outcome, key: string): boolean =>
  published.some(
    ({ outgoing: { attributes } }) =>
      attributes[attribute.key] === key && !(attribute.tombstone in attributes),
  );

const hasNumber = ({ published }: Outcome, stream: string, sequence: number): boolean =>
  published.some(
    ({ outgoing: { attributes } }) =>
      attributes[attribute.stream] === stream &&
      attributes[attribute.sequence] === String(sequence),
  );

export const promises: readonly SimulatedPromise<Outcome>[] = [
  releasePromise<Outcome>(({ setup }) => setup.hasSchedule),
  {
    row: 'A message that `ptk-cancel` has cancelled is not released',
    check: (outcome) =>
      each(
        expectationsOf(outcome).flatMap(({ item, last, fate }) =>
          messagesOf(item)
            .filter((name) => name !== last || fate === 'cancelled')
            .map((name) => keyOf(item.id, name)),
        ),
        (key) => isReleased(outcome, key) && `${key} was cancelled or replaced, and is released`,
      ),
  },
  {
    row: 'A replacement survives a repeat of an earlier cancellation',
    check: (outcome) =>
      each(
        expectationsOf(outcome).filter(({ fate }) => fate === 'released'),
        ({ item, last, isUndisturbed }) => {
          const key = keyOf(item.id, last);
          if (!isReleased(outcome, key)) return `${key} is never released`;
          const mustRun = isUndisturbed || !item.isNumbered;
          return mustRun && !outcome.handled.has(key) && `${key} is released, but never handled`;
        },
      ),
  },
  {
    row: 'No stream waits for a cancelled or replaced message',
    check(outcome) {
      const numbered = outcome.plan.items.filter(({ isNumbered }) => isNumbered);
      return together(
        each(
          numbered.flatMap((item) =>
            messagesOf(item).map((_, index) => ({ stream: item.id, sequence: index + 1 })),
          ),
          ({ stream, sequence }) =>
            !hasNumber(outcome, stream, sequence) &&
            `number ${sequence} of ${stream} gets neither its message nor a tombstone`,
        ),
        each(
          numbered.map(({ id }) => keyOf(id, 'follower')),
          (key) => !outcome.handled.has(key) && `${key} is never handled`,
        ),
        each(Object.entries(outcome.left), ([what, count]) => count > 0 && `${count} ${what} left`),
      );
    },
  },
];
