import { system } from '../../../src/shared/core/time.ts';
import type { FifoStore, StreamPosition } from '../../../src/shared/fifo/store.ts';
import { fifoStoreContract } from '../../../src/testing/contracts/fifo-store.ts';
import { memoryFifoStore } from '../../../src/testing/memory.ts';
import { type Broken, findsBrokenStores } from '../../support/fakes/broken-stores.ts';
import { brokenRecordStores } from '../support/broken-record-stores.ts';

const broken: Broken<FifoStore>[] = [
  [
    'the bytes of a parked message are kept as text',
    'look returns a parked message unchanged, together with the cursor',
    ({ park }) => ({
      park: (parked) =>
        park({
          ...parked,
          message: { ...parked.message, data: Buffer.from(`${parked.message.data}`) },
        }),
    }),
  ],
  [
    'an attribute named __proto__ is lost',
    'a parked message keeps attributes with special names, such as __proto__',
    ({ park }) => ({
      park(parked) {
        const attributes: Record<string, string> = {};
        for (const [name, value] of Object.entries(parked.message.attributes))
          attributes[name] = value;
        return park({ ...parked, message: { ...parked.message, attributes } });
      },
    }),
  ],
  [
    'reads with a size limit ignore it',
    'ahead returns consecutive parked messages of one epoch, up to the limit',
    ({ look, ahead }) => ({
      lookUpTo: look,
      aheadUpTo: async (position, limit) => ({ messages: await ahead(position, limit) }),
    }),
  ],
  [
    'a duplicate overwrites the parked message',
    'parking a duplicate keeps and returns the message that was parked first',
    ({ park, unpark }) => ({
      async park(parked) {
        await unpark(parked);
        return park(parked);
      },
    }),
  ],
  [
    'messages are unparked although the cursor write fails',
    'a cursor write and its changes to parked messages commit together or not at all',
    ({ beside, unpark }) => ({
      beside: (change) => ({
        ...beside(change),
        async put(...args) {
          for (const place of change.unpark) await unpark(place);
          return beside(change).put(...args);
        },
      }),
    }),
  ],
  [
    'the cursor commit does not park its message',
    'a cursor write and its changes to parked messages commit together or not at all',
    ({ beside }) => ({ beside: ({ unpark }) => beside({ unpark }) }),
  ],
  [
    'the progress of a stream has no lease',
    'getProgress, if implemented, returns the same progress fields and write time as get',
    ({ get }) => ({
      async getProgress(key) {
        const cursor = await get(key);
        return cursor && { ...cursor, record: { ...cursor.record, runId: '' } };
      },
    }),
  ],
  [
    'the cursor is read before the message',
    'look reads the cursor and the parked message from one snapshot during a concurrent commit',
    ({ get, look }) => ({
      async look(key, place) {
        const cursor = await get(key);
        return { ...(await look(key, place)), cursor };
      },
    }),
  ],
  [
    'prefetching reads past a gap',
    'ahead returns consecutive parked messages of one epoch, up to the limit',
    ({ ahead }) => ({
      async ahead(place, limit) {
        const found = await ahead(place, limit);
        return [
          ...found,
          ...(await ahead({ ...place, seq: place.seq + found.length + 1 }, limit - found.length)),
        ];
      },
    }),
  ],
  [
    'a commit unparks only its first message',
    'one cursor write can unpark several messages',
    ({ beside }) => ({
      beside: (change) => beside({ ...change, unpark: change.unpark.slice(0, 1) }),
    }),
  ],
  [
    'blocked streams are not listed',
    'blockedStreams lists only the blocked streams of the given consumer',
    () => ({ blockedStreams: async () => [] }),
  ],
  [
    'blocked streams of other consumers are listed',
    'blockedStreams lists only the blocked streams of the given consumer',
    ({ blockedStreams }) => ({
      blockedStreams: async (consumer) => [
        ...(await blockedStreams(consumer)),
        ...(await blockedStreams(`${consumer}-d`)),
      ],
    }),
  ],
  [
    'unparking a missing message throws',
    'unpark and postpone have no effect on a missing message',
    ({ lowest, unpark }) => ({
      async unpark(place, seen) {
        if (!(await lowest(place.consumer, place.stream))) throw new Error('not found');
        return unpark(place, seen);
      },
    }),
  ],
  [
    'unpark ignores its precondition',
    'unpark with a version keeps a message that was parked again after that version was read',
    ({ unpark }) => ({ unpark: (place) => unpark(place) }),
  ],
  [
    'postpone ignores its precondition',
    'postpone with a version has no effect after another postpone',
    ({ postpone }) => ({ postpone: (place, dueAtMs) => postpone(place, dueAtMs) }),
  ],
  [
    'postpone has no effect',
    'due lists a consumer’s streams whose lowest parked message is due, and can resume after a given stream',
    () => ({ postpone: async () => {} }),
  ],
  [
    'a sweep begins at the first stream again',
    'due lists a consumer’s streams whose lowest parked message is due, and can resume after a given stream',
    ({ due }) => ({ due: (consumer, nowMs) => due(consumer, nowMs) }),
  ],
  [
    'a sweep ends after the messages of one stream',
    'due lists each stream once, even if many of its messages are due',
    ({ due }) => ({
      async *due(...args) {
        for await (const first of due(...args)) return yield first;
      },
    }),
  ],
  [
    'a watch reports a parked message before there is one',
    'watchParked reports the first parked message of a consumer',
    () => ({
      watchParked(_, onChange) {
        onChange(true);
        return () => {};
      },
    }),
  ],
  [
    'the message that was parked first is the lowest',
    'lowest and lowestFrom order parked messages by epoch and then by sequence number',
    ({ park }) => {
      const parked: (StreamPosition & { readonly parkedAtMs: number })[] = [];
      return {
        park(one) {
          parked.push(one);
          return park(one);
        },
        lowest: async () => parked[0],
      };
    },
  ],
];

findsBrokenStores(fifoStoreContract, () => memoryFifoStore(system.clock), [
  ...brokenRecordStores<FifoStore>(),
  ...broken,
]);
