import { expect } from 'vitest';
import type { Cell } from '../cells.ts';
import {
  abc,
  batchesOf,
  countingOverlap,
  deadAfter,
  fail,
  minute,
  namesIn,
  oneHandlerPool,
  type Row,
  unrelated,
  usesPool,
} from '../row.ts';

const givenUp = (names: readonly string[]) =>
  Object.fromEntries(names.map((name) => [name, 'attempts']));

/** Settings that let only one handler start, so that the other messages have to wait. */
const waits = [
  {
    what: 'a connection',
    usualStore: 'postgres',
    where: usesPool,
    options: { poolSize: oneHandlerPool },
  },
  {
    what: 'its batch',
    usualStore: 'redis',
    where: ({ batch }: Cell) => batch,
    options: { concurrency: 1 },
  },
  {
    what: 'the rate limit',
    usualStore: 'redis',
    where: () => true,
    options: { rate: { perSecond: 0.05 } },
  },
] as const;

export const crashRows: readonly Row[] = [
  {
    title: 'after one crash, the messages that were running run together again',
    tier: 'release',
    usualStore: 'postgres',
    async run({ start, advance, expectResult, calls, cell, crash, hang, release }) {
      const options = { ...deadAfter(3), ...batchesOf(3, cell) };
      await crash(3, options, unrelated(...abc));
      await start(() => (namesIn(calls).length === 3 ? release() : hang()), options);
      await advance(2 * minute);
      await expectResult(abc);
      // A crash during a batch does not count as an attempt for any of its messages.
      expect(calls.map(({ context }) => context.attempt)).toEqual(cell.batch ? [1] : [2, 2, 2]);
    },
  },
  {
    title: 'after two crashes, the messages that were running run alone, one at a time',
    tier: 'release',
    async run({ start, advance, expectResult, calls, cell, crash, roundTrip }) {
      const options = { ...deadAfter(3), ...batchesOf(3, cell) };
      await crash(3, options, unrelated(...abc));
      await crash(3, options);
      const { handle, mostAtOnce } = countingOverlap(roundTrip);
      await start(handle, deadAfter(3));
      await advance(5 * minute);
      await expectResult(abc);
      expect([calls.length, mostAtOnce()]).toEqual([3, 1]);
    },
  },
  {
    title: 'a message that crashes alone on every attempt is given up',
    tier: 'release',
    usualStore: 'firestore',
    async run({ start, publish, advance, expectResult, crash, cell }) {
      const options = deadAfter(2);
      await crash(1, options, ['a']);
      // Repeated crashes make the toolkit run a message alone. With a Postgres transaction, that
      // happens only after the message has crashed again as a "suspect", so more crashes are
      // needed.
      for (let more = usesPool(cell) ? 3 : 1; more > 0; more--) await crash(1, options);
      await start(undefined, options);
      await publish('b');
      await advance(2 * minute);
      await expectResult(['b'], givenUp(['a']));
    },
  },
  {
    title: 'with one attempt, no handler that was running in a crash runs again',
    tier: 'release',
    async run({ start, advance, expectResult, calls, cell, crash }) {
      await crash(3, { ...deadAfter(1), ...batchesOf(3, cell) }, unrelated(...abc));
      await start(undefined, deadAfter(1));
      await advance(2 * minute);
      await expectResult([], givenUp(abc));
      expect(calls).toEqual([]);
    },
  },
  {
    title: 'with one attempt, the retry of a dead letter does not run again after a crash',
    where: ({ transport }) => transport === 'pull',
    tier: 'release',
    usualStore: 'postgres',
    async run({ start, publish, advance, expectResult, calls, crash, ptk, subscription }) {
      const first = await start(fail, deadAfter(1));
      await publish('a');
      await ptk.settled();
      await first.close();
      await ptk.deadLetters.retry({ consumer: subscription });
      await crash(1, deadAfter(1));
      await start(undefined, deadAfter(1));
      await advance(2 * minute);
      await expectResult([], givenUp(['a']));
      expect(calls).toHaveLength(1);
    },
  },
  ...waits.map(
    ({ what, where, usualStore, options }): Row => ({
      title: `a message that waits for ${what} during a crash keeps its only attempt`,
      where,
      tier: 'release',
      usualStore,
      async run({ start, advance, expectResult, cell, crash }) {
        const started = await crash(
          1,
          { ...deadAfter(1), ...batchesOf(1, cell), ...options },
          unrelated(...abc),
        );
        expect(started).toHaveLength(1);
        await start(undefined, deadAfter(1));
        await advance(2 * minute);
        await expectResult(
          abc.filter((name) => !started.includes(name)),
          givenUp(started),
        );
      },
    }),
  ),
];
