import { type Outcome, type Parking, parkingFaults } from '../retries/outcome.ts';
import { hasOnlyRestarts } from './guarantees.ts';

type Situations = Readonly<Record<string, (outcome: Outcome) => number>>;
type Condition = (parking: Parking, outcome: Outcome) => boolean;

const count =
  (...conditions: Condition[]) =>
  (outcome: Outcome) =>
    outcome.parkings.filter((one) => conditions.every((holds) => holds(one, outcome))).length;

const closedAtMs = ({ machine }: Parking, { closing }: Outcome): number =>
  closing.find((one) => one.machine === machine)?.atMs ?? Number.POSITIVE_INFINITY;

export const isOnClose: Condition = (parking, outcome) =>
  parking.reason === 'busy' && parking.atMs > closedAtMs(parking, outcome);

/** With a free slot, only a worker that has seen other workers parks a message this soon. */
export const isAtOnce: Condition = (parking, outcome) =>
  parking.reason === 'early' &&
  outcome.plan.setup.subscribers.every(({ concurrency }) => concurrency === undefined) &&
  parking.atMs < closedAtMs(parking, outcome) &&
  parking.atMs < (outcome.publishedAtMs.get(parking.id) ?? 0) + 250;

const withFaults = (what: string, condition: Condition): Situations => ({
  [what]: count(condition),
  ...Object.fromEntries(
    parkingFaults.map((fault) => [
      `${what}, followed by a ${fault}`,
      count(condition, (parking) => parking.fault === fault),
    ]),
  ),
});

const withEachHandler = (what: string): Situations =>
  Object.fromEntries(
    [false, true].flatMap((isBatched) =>
      [false, true].map((hasTransaction) => [
        `${what} in a run without faults: ${isBatched ? 'batches' : 'single messages'}${hasTransaction ? ' in transactions' : ''}`,
        count(
          isOnClose,
          (_, { plan }) =>
            hasOnlyRestarts(plan) &&
            plan.setup.subscribers.some(
              ({ batch, transaction }) =>
                Boolean(batch) === isBatched && transaction === hasTransaction,
            ),
        ),
      ]),
    ),
  );

export const pullSituations: Situations = {
  ...withFaults('a worker parks an early message at once', isAtOnce),
  ...withFaults('a closing pull parks a message', isOnClose),
  ...withEachHandler('a closing pull parks a message'),
};

export const pushSituations: Situations = {
  ...withFaults('a closing receiver parks a message', isOnClose),
  ...withEachHandler('a closing receiver parks a message'),
};
