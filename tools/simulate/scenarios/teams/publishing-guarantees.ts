import { basename } from 'node:path';
import { attribute } from '../../../../src/shared/core/message.ts';
import { excused } from '../../checks/exceptions.ts';
import { each, pairsOf, type SimulatedPromise, together } from '../../checks/guarantee.ts';
import { isCalm } from '../../engine/fault-plan.ts';
import { firstPublicationOf, type Outcome, type Publication } from './outcome.ts';
import type { Item } from './plan.ts';

/** The replies of each run that had its effect, in the order of the effects. */
export const repliesIn = ({ effects, items }: Outcome, how?: 'publish' | 'send'): Item[] =>
  effects.flatMap(
    ({ id, subscriber: { replies } }) =>
      (replies && replies === (how ?? replies) && items.get(id)?.replies) || [],
  );

/**
 * A delayed message that is published again after its release gets a second sequence number. The
 * first number counts.
 */
const numberOf = ({ publications }: Outcome, { id }: Item): number =>
  Math.min(...publications.filter((one) => one.id === id).map(({ seq }) => seq));

const numberedInOrder = (outcome: Outcome, items: readonly Item[]) =>
  each(
    [...Map.groupBy(items, ({ stream }) => stream)].flatMap(([stream, same]) =>
      stream === undefined ? [] : pairsOf(same),
    ),
    ([first, second]) =>
      numberOf(outcome, first) >= numberOf(outcome, second) &&
      `${second.id} is not numbered after ${first.id}`,
  );

/** The difference between a message in a topic and the message that was passed to `publish`. */
function changeIn(
  { id, topic, stream, attributes }: Publication,
  item: Item | undefined,
): string | false {
  if (!item) return `${topic} has a message with the body "${id}", which nobody has published`;
  const given = [item.topic, item.stream, item.region].join();
  const found = [topic, stream, attributes.region].join();
  return given !== found && `${id} was given with ${given}, and published with ${found}`;
}

/**
 * The earliest instant at which a message may be in its topic. A handler's delay counts from its
 * call.
 */
function dueMsOf({ runs }: Outcome, { id, dueMs, delayMs }: Item): number | undefined {
  if (delayMs === undefined) return dueMs;
  return (
    (runs.find((run) => run.subscriber.replies && id.startsWith(`${run.id}/`))?.beganAtMs ?? 0) +
    delayMs
  );
}

/** The guarantees for topics and queues. */
export const publishingPromises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: 'A message is published as it was given',
    check: ({ publications, items }) =>
      each(publications, (one) => changeIn(one, items.get(one.id))),
  },
  {
    row: 'A message that you publish in a Firestore transaction goes out if the transaction commits, and only then',
    check(outcome) {
      const { plan, items, effects } = outcome;
      const rolledBack = plan.publishings.flatMap((one) =>
        one.transaction === 'rolled back' ? one.items : [],
      );
      const sender = plan.setup.subscribers.find(
        ({ replies, transaction }) => replies && transaction,
      );
      const isUncommitted = ({ id }: Item) =>
        sender && !effects.some((effect) => effect.id === id && effect.subscriber === sender);
      const unsent = [...items.values()].filter(isUncommitted).flatMap(({ replies }) => replies);
      return each(
        [...rolledBack, ...unsent],
        ({ id }) =>
          firstPublicationOf(outcome, id) !== undefined && `${id} came, and was not committed`,
      );
    },
  },
  {
    row: "A stream's messages get the sequence numbers 1, 2, 3, …",
    check({ publications }) {
      const streams = Map.groupBy(
        publications.filter(({ stream }) => stream !== undefined),
        ({ stream }) => stream,
      );
      return each([...streams], ([stream, all]) => {
        const given = [
          ...new Set(all.toSorted((a, b) => a.seq - b.seq).map(({ seq, id }) => `${seq} ${id}`)),
        ];
        return (
          given.some((one, index) => !one.startsWith(`${index + 1} `)) &&
          `${stream} has the numbers ${given.join(', ')}`
        );
      });
    },
  },
  {
    row: "Sequence numbers follow the order of a process's `publish` calls and of each list",
    check: (outcome) =>
      together(
        ...outcome.done.flatMap(({ items, transaction }) =>
          transaction === 'rolled back' ? [] : [numberedInOrder(outcome, items)],
        ),
        ...outcome.effects.map((effect) =>
          numberedInOrder(outcome, repliesIn({ ...outcome, effects: [effect] }, 'publish')),
        ),
      ),
  },
  {
    row: 'Reusing a key in a stream with different data fails with `KEY_CONFLICT`',
    check: ({ reuses }) =>
      each(
        reuses,
        ({ id, answer }) =>
          answer !== 'KEY_CONFLICT' && `other data under the key ${id} were accepted`,
      ),
  },
  {
    row: "A handler's `send` is `publish` in its transaction",
    check(outcome) {
      const sent = repliesIn(outcome, 'send');
      const kept = each(sent, (item) => {
        const found = firstPublicationOf(outcome, item.id);
        return found ? changeIn(found, item) : `${item.id} was sent, and never published`;
      });
      return together(kept, numberedInOrder(outcome, sent));
    },
  },
  {
    row: "Attributes that a handler passes on carry none of the toolkit's own",
    check(outcome) {
      const keysOf = (id: string) =>
        new Set(
          outcome.publications
            .filter((one) => one.id === id)
            .map((one) => one.attributes[attribute.key]),
        );
      return each(repliesIn(outcome), ({ id }) => {
        const [key, ...more] = keysOf(id);
        if (more.length > 0) return `${id} was published under ${more.length + 1} keys`;
        const other = outcome.publications.find(
          (one) => one.id !== id && one.attributes[attribute.key] === key,
        );
        return other !== undefined && `${id} has the key of ${other.id}`;
      });
    },
  },
  {
    row: 'A delayed message is published once, at its due time or after it, never before',
    check(outcome) {
      const delayed = outcome.publications.flatMap(({ id, atMs }) => {
        const item = outcome.items.get(id);
        const dueMs = item && dueMsOf(outcome, item);
        return dueMs === undefined ? [] : [{ id, earlyMs: dueMs - atMs }];
      });
      return each(delayed, ({ id, earlyMs }) => earlyMs > 0 && `${id} came ${earlyMs} ms early`);
    },
  },
  {
    row: '`flush()` and `close()` publish what this process has committed, and create its tasks',
    check: ({ finishes, plan }) =>
      each(
        finishes.filter(({ owed }) => owed.length > 0),
        ({ call, machine, unfinished, hasWarned }) =>
          unfinished.length > 0 &&
          !excused('closeGivesUp', hasWarned && !isCalm(plan)) &&
          `${call} of ${machine.name} left ${unfinished.join(', ')} unfinished`,
      ),
  },
  {
    row: "Services that share a database do each other's work only with the owner's settings",
    check: ({ tasks, denials, backedOff }) =>
      together(
        each(tasks, ({ queue, release, creator }) => {
          const called = 'service' in release ? release.service : undefined;
          return (
            called !== basename(queue) &&
            `${creator} created a task of ${basename(queue)} that calls ${called}`
          );
        }),
        {
          tests: denials.length,
          broken: [...backedOff].map((key) => `a relay that may not publish ${key} put it off`),
        },
      ),
  },
  {
    row: 'A relay publishes messages that a publisher stored but did not publish',
    check: ({ left }) => ({
      tests: 1,
      broken: Object.entries(left).flatMap(([what, count]) =>
        count === 0 ? [] : [`${count} ${what} are left for ever`],
      ),
    }),
  },
];
