import type { Transaction } from '@google-cloud/firestore';
import { describe, test } from 'vitest';
import { firestoreStreamStore } from '../../../src/shared/backends/firestore/streams.ts';
import type { StreamStore } from '../../../src/shared/outbox/store.ts';
import {
  compactStoreContract,
  type StreamsUnderTest,
  streamStoreContract,
} from '../../../src/testing/contracts/stream-store.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { type Broken, findsBrokenStores } from '../../support/fakes/broken-stores.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

type UnderTest = StreamsUnderTest<Transaction>;
type Streams = StreamStore<Transaction>;

const databases = await firestoreDatabases();

/** There is no in-memory stream store, so both the working and the broken stores use Firestore. */
function open(): UnderTest {
  const db = databases.open().client();
  return {
    streams: firestoreStreamStore(db, system.clock),
    transact: (work) => db.runTransaction(work),
  };
}

const breaking =
  (breakIt: (streams: Streams, transact: UnderTest['transact']) => Partial<Streams>) =>
  ({ streams, transact }: UnderTest): Partial<UnderTest> => ({
    streams: { ...streams, ...breakIt(streams, transact) },
  });

const broken: Broken<UnderTest>[] = [
  [
    'an absent counter is absent since 1970',
    'look returns the time of the read and no counter for an unused stream',
    breaking(({ look }) => ({
      look: async (...args) => ({ ...(await look(...args)), state: { absentAtMs: 0 } }),
    })),
  ],
  [
    'entries come in the order of their numbers',
    'counter and entries come back as they were, the entries in the order of the keys',
    breaking(({ look }) => ({
      async look(...args) {
        const { state, entries } = await look(...args);
        return { state, entries: entries.toSorted((a, b) => (a?.seq ?? 0) - (b?.seq ?? 0)) };
      },
    })),
  ],
  [
    'a commit is applied whatever the version of its counter',
    'exactly one of several concurrent appends with the same version is applied',
    breaking(({ look, append }) => ({
      async append(stream, numbering) {
        const { state } = await look(stream, []);
        return append(stream, {
          ...numbering,
          expected: 'version' in state ? state.version : 'absent',
        });
      },
    })),
  ],
  [
    'a commit leaves out the keys that have a number',
    'an append is rejected entirely if one of its keys already has a sequence number',
    breaking(({ look, append }) => ({
      async append(stream, numbering) {
        const { entries } = await look(stream, numbering.entries);
        return append(stream, {
          ...numbering,
          entries: numbering.entries.filter((_, index) => !entries[index]),
        });
      },
    })),
  ],
  [
    'lists no stream that has no counter',
    'pending and dueStreams find the entries of a stream without a counter, in order',
    breaking(({ dueStreams, look }) => ({
      async *dueStreams(...args) {
        for await (const stream of dueStreams(...args))
          if ('version' in (await look(stream, [])).state) yield stream;
      },
    })),
  ],
  [
    'ignores the limit of a history',
    'history lists a range in order, with attributes and with times by the store’s clock',
    breaking(({ history }) => ({ history: async (range) => (await history?.(range, 100)) ?? [] })),
  ],
  [
    'no message is kept once it is published',
    'a published entry keeps its sequence number, and keeps its message only with keepBody',
    breaking(({ markPublished }) => ({
      markPublished: (marks, keepMs) =>
        markPublished(
          marks.map((mark) => ({ ...mark, entry: { ...mark.entry, keepBody: false } })),
          keepMs,
        ),
    })),
  ],
  [
    'a mark holds whatever its version',
    'markPublished skips an entry whose version is stale, and marks the other entries',
    breaking(({ markPublished }) => ({
      markPublished: (marks, keepMs) =>
        markPublished(
          marks.map(({ version: _, ...mark }) => mark),
          keepMs,
        ),
    })),
  ],
  [
    'pending entries come in the order of their keys',
    'pending returns the entries of a stream in sequence order, up to the limit',
    breaking(({ pending }) => ({
      pending: async (...args) =>
        (await pending(...args)).toSorted((a, b) => (a.entry.key < b.entry.key ? -1 : 1)),
    })),
  ],
  [
    'a note sets a published entry back',
    'note updates an entry only at its current version, so a published entry stays published',
    breaking(({ setWithin }, transact) => ({
      async note({ id, entry }, change) {
        await transact(async (transaction) => setWithin(transaction, id, { ...entry, ...change }));
      },
    })),
  ],
  [
    'a stream hides those behind it',
    'dueStreams lists each stream with due entries once, even if one stream has a large backlog',
    breaking(({ dueStreams }) => ({
      async *dueStreams(...args) {
        for await (const stream of dueStreams(...args)) return yield stream;
      },
    })),
  ],
  [
    'entries without a stream come the latest first',
    'dueUnordered returns the due entries without a stream, earliest first',
    breaking(({ dueUnordered }) => ({
      dueUnordered: async (...args) => (await dueUnordered(...args)).toReversed(),
    })),
  ],
  [
    'a claim takes the entries that have not changed',
    'claimUnordered claims all given entries, or none if any entry has changed',
    breaking(({ claimUnordered }) => ({
      claimUnordered: async (entries, atMs) =>
        (await Promise.all(entries.map((entry) => claimUnordered([entry], atMs)))).flatMap(
          (claimed) => claimed ?? [],
        ),
    })),
  ],
  [
    'numbers are written beside the transaction',
    'sequence numbers from appendWithin commit or roll back with the transaction',
    breaking(({ append, lookWithin }) => {
      let appended: Promise<unknown> = Promise.resolve();
      return {
        async lookWithin(...args) {
          await appended;
          return lookWithin(...args);
        },
        async appendWithin(_, ...numbering) {
          appended = append(...numbering);
        },
      };
    }),
  ],
  [
    'an entry without a stream stands beside one of the same id',
    'an entry without a stream replaces an entry with the same id',
    breaking(({ setWithin }) => {
      let entries = 0;
      return {
        setWithin: (transaction, id, entry) => setWithin(transaction, `${id}~${++entries}`, entry),
      };
    }),
  ],
  [
    'pendingUnordered leaves out entries that are not due',
    'pendingUnordered returns the pending entries among the ids, even before they are due',
    breaking(({ dueUnordered }) => ({
      pendingUnordered: (ids) => dueUnordered(10_000, ids.length, ({ id }) => ids.includes(id)),
    })),
  ],
  [
    'rejected finds nothing',
    'rejected returns the dead entries that still have their bodies',
    breaking(() => ({ rejected: async () => [] })),
  ],
  [
    'a filter is applied after the limit',
    'entries that the filter of dueUnordered refuses are left out, and do not count towards the limit',
    breaking(({ dueUnordered }) => ({
      dueUnordered: async (nowMs, limit, isWanted) =>
        (await dueUnordered(nowMs, limit)).filter((one) => isWanted?.(one) ?? true),
    })),
  ],
  [
    'a watch tells what was due before',
    'watch reports when the next entry is due, at once and after a change',
    breaking(({ watch }) => ({ watch: (_, ...listeners) => watch(0, ...listeners) })),
  ],
];

describe('StreamStore in Firestore', () => streamStoreContract({ test }, open));

findsBrokenStores(streamStoreContract<Transaction>, open, broken);

describe('compact streams in Firestore', () => compactStoreContract({ test }, open));

findsBrokenStores<UnderTest>(compactStoreContract, open, [
  [
    'no counter is ever due',
    'look and find return an entry stored in its counter as pending, and dueCounters lists the stream when due',
    breaking(() => ({ async *dueCounters() {} })),
  ],
  [
    'a watch of counters reports nothing due',
    'watchCounters, if implemented, reports when the next entries stored in a counter are due',
    breaking(({ watchCounters }) => ({
      watchCounters: (_, ...listeners) => watchCounters?.(2_000, ...listeners) ?? (() => {}),
    })),
  ],
  [
    'a counter is written whole',
    'a counter write that omits the carried field keeps the entries stored in the counter',
    breaking(({ append }) => ({
      append: (stream, given) =>
        append(stream, { ...given, counter: { carried: null, ...given.counter } }),
    })),
  ],
  [
    'a carried group gets no entries',
    'entries removed from their counter count as published, and keep their sequence numbers',
    breaking(({ append }) => ({
      append: (stream, given) => append(stream, { ...given, entries: [] }),
    })),
  ],
  [
    'a group is unloaded before it is due',
    'unload turns the due entries of a counter into separate pending entries, and changes the counter’s version',
    breaking(({ unload }) => ({
      unload: async (stream) => unload?.(stream, Number.POSITIVE_INFINITY),
    })),
  ],
]);
