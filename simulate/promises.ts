import { type Plan, startMs } from './plan.ts';
import type { Effect, Outcome } from './world.ts';

/** A promise of `docs/guarantees.md`, by the first words of its row. */
export type SimulatedPromise = {
  readonly row: string;
  /** How often a run put it to the test, and where it was broken. */
  readonly check: (outcome: Outcome) => { readonly tests: number; readonly broken: readonly string[] };
};

/** For so long, and a lease, a process that goes on tries to write down that a message is done. */
const recordedMs = 15_000;

/** Whether its process was stopped, or the store was away for longer than a lease, before it could write down what it did. */
function mayRepeat({ beganAtMs, atMs, machine }: Effect, { disasters, setup }: Plan): boolean {
  const untilMs = atMs + setup.leaseMs + recordedMs;
  return (
    machine.stops.some((stopMs) => stopMs - startMs >= atMs && stopMs - startMs < untilMs) ||
    // A lease is renewed when a third of it is over.
    disasters.some(
      ({ kind, atMs: fromMs, forMs }) =>
        kind === 'outage' && forMs >= (setup.leaseMs * 2) / 3 && fromMs <= untilMs && fromMs + forMs >= beganAtMs,
    )
  );
}

const hasEnded = ({ effects, bills, deadLetters }: Outcome): ReadonlySet<string> =>
  new Set([...effects.map(({ key }) => key), ...bills.keys(), ...deadLetters.map(({ key }) => key)]);
const cancelledIn = ({ told }: Outcome): ReadonlySet<string> =>
  new Set(told.flatMap(({ kind, key, answer }) => (kind === 'cancel' && answer === 'cancelled' ? [key] : [])));

export const promises: readonly SimulatedPromise[] = [
  {
    row: 'No message is lost',
    check(outcome) {
      const ended = hasEnded(outcome);
      const cancelled = cancelledIn(outcome);
      const wanted = [...outcome.accepted.values()].filter(({ key, way }) => way !== 'regretted' && !cancelled.has(key));
      return { tests: wanted.length, broken: wanted.flatMap(({ key }) => (ended.has(key) ? [] : [`${key} was never billed`])) };
    },
  },
  {
    row: 'The handler of a finished message has run once',
    check({ effects, failovers, plan, begunAgain }) {
      const byKey = [...Map.groupBy(effects, ({ key }) => key).values()];
      const broken = byKey.flatMap((runs) => {
        const unexcused = runs.slice(1).filter((_, index) => {
          const before = runs[index];
          return before && !mayRepeat(before, plan);
        });
        const forgotten = plan.setup.store === 'redis' ? failovers.length : 0;
        return unexcused.length > forgotten ? [`${unexcused[0]?.key} was billed ${runs.length} times`] : [];
      });
      // In a transaction the handler's code may run more than once.
      const again = plan.setup.transaction || (plan.setup.store === 'redis' && failovers.length > 0) ? [] : begunAgain;
      return { tests: byKey.length, broken: [...broken, ...again.map((key) => `${key} began again after its message was acked`)] };
    },
  },
  {
    row: 'With `transaction: true` effect and record commit together, once',
    check: ({ bills }) => ({
      tests: bills.size,
      broken: [...bills].flatMap(([key, { length }]) => (length === 1 ? [] : [`${key} was billed ${length} times`])),
    }),
  },
  {
    row: 'A copy of a message is not acked while the message is still being handled',
    check: ({ acks, ackedUndone }) => ({ tests: acks, broken: ackedUndone.map((key) => `${key} was acked, and not billed`) }),
  },
  {
    row: 'A delayed message is published once, at its due time or after it, never before',
    check({ effects, accepted, told }) {
      const moved = new Map(
        told.flatMap(({ kind, key, answer, toMs }) => (kind === 'move' && answer === 'rescheduled' ? [[key, toMs]] : [])),
      );
      const delayed = effects.flatMap((effect) => {
        const dueMs = moved.get(effect.key) ?? accepted.get(effect.key)?.dueMs;
        return dueMs === undefined ? [] : [{ ...effect, dueMs }];
      });
      const early = delayed.filter(({ beganAtMs, dueMs }) => beganAtMs < dueMs);
      return { tests: delayed.length, broken: early.map(({ key, beganAtMs, dueMs }) => `${key} came ${dueMs - beganAtMs} ms early`) };
    },
  },
  {
    row: 'A delayed message with an id can be cancelled, moved and replaced until its release begins',
    check(outcome) {
      const ended = hasEnded(outcome);
      const broken = outcome.told.flatMap(({ kind, key, answer }) => {
        if (kind === 'cancel' && answer === 'cancelled' && ended.has(key)) return [`${key} was billed, and its cancelling was confirmed`];
        return answer === 'tooLate' && !ended.has(key) ? [`${key} was called too late to ${kind}, and never came`] : [];
      });
      return { tests: outcome.told.length, broken };
    },
  },
  {
    row: 'Messages of a stream are handled in the order of their numbers',
    check({ effects, books, bills, plan }) {
      const numbered = effects.filter(({ stream }) => stream !== undefined);
      const streams = Map.groupBy(numbered, ({ stream }) => stream);
      const broken: string[] = [];
      for (const runs of streams.values()) {
        let highest = 0;
        for (const run of runs) {
          // What is repeated comes late.
          if (run.seq < highest && !runs.some((one) => one !== run && one.key === run.key))
            broken.push(`${run.key}, number ${run.seq} of ${run.stream}, was billed after number ${highest}`);
          highest = Math.max(highest, run.seq);
        }
      }
      for (const { key, stream, seq } of plan.setup.reads ? [...bills.values()].flat() : [])
        if (stream !== undefined && !books.get(stream)?.includes(seq))
          broken.push(`${key}, number ${seq}, is missing in the book of ${stream}`);
      for (const [stream, numbers] of books)
        if (numbers.some((seq, index) => seq <= (numbers[index - 1] ?? 0))) broken.push(`the book of ${stream} has ${numbers.join(', ')}`);
      return { tests: numbered.length + [...books.values()].flat().length, broken };
    },
  },
  {
    row: 'A message that has failed `FIFO_MAX_ATTEMPTS` times stops its stream',
    check({ plan: { setup }, givenUp }) {
      const early = givenUp.filter(({ runs }) => runs < setup.maxAttempts);
      return {
        tests: givenUp.length,
        broken: early.map(({ name, runs }) => `${name} was given up after ${runs} runs of ${setup.maxAttempts}`),
      };
    },
  },
  {
    row: 'A copy of a message is not acked while the message is still being handled. If a handler outlives its lease',
    check({ stopped, plan, runs }) {
      const { calls, disasters } = plan;
      const isCalm =
        Object.values(calls).every((chance) => chance === 0) && !disasters.some(({ kind }) => kind === 'outage' || kind === 'failover');
      if (!isCalm) return { tests: 0, broken: [] };
      const broken = stopped.filter(({ machine }) => machine.stops.length === 0);
      return {
        tests: plan.messages.reduce((all, { key }) => all + (runs.get(key) ?? 0), 0),
        broken: broken.map(({ key }) => `the handler of ${key} was stopped, and nobody had taken over`),
      };
    },
  },
  {
    row: "A stream's messages get the numbers 1, 2, 3, …",
    check: ({ numbers }) => ({
      tests: numbers.size,
      broken: [...numbers].flatMap(([stream, given]) =>
        given.toSorted((a, b) => a - b).every((seq, index) => seq === index + 1) ? [] : [`${stream} has the numbers ${given.join(', ')}`],
      ),
    }),
  },
  {
    row: 'A message that you publish in a Firestore transaction goes out if the transaction commits, and only then',
    check(outcome) {
      const ended = hasEnded(outcome);
      const regretted = [...outcome.accepted.values()].filter(({ way }) => way === 'regretted');
      return {
        tests: regretted.length,
        broken: regretted.flatMap(({ key }) => (ended.has(key) ? [`${key} came, and was rolled back`] : [])),
      };
    },
  },
  {
    row: 'What a publisher has stored and not published is published by a relay',
    check({ left }) {
      const broken = Object.entries(left).flatMap(([what, count]) => (count === 0 ? [] : [`${count} ${what} are left for ever`]));
      return { tests: 1, broken };
    },
  },
];
