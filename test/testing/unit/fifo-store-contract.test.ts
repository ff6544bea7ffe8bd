import { system } from '../../../src/shared/core/time.ts';
import type { FifoStore, StreamPosition } from '../../../src/shared/fifo/store.ts';
import { fifoStoreContract } from '../../../src/testing/contracts/fifo-store.ts';
import { memoryFifoStore } from '../../../src/testing/memory.ts';
import { type Broken, findsBrokenStores } from '../../support/fakes/broken-stores.ts';
import { brokenRecordStores } from '../support/broken-record-stores.ts';

const broken: Broken<FifoStore>[] = [
  [
    'the bytes of a parked message are kept as text',
    'a parked message comes back as it was, beside the cursor',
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
    'a parked message has attributes of whatever name',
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
    'a duplicate overwrites the parked message',
    'a message is parked once: a second copy changes nothing, and is told what was there',
    ({ park, unpark }) => ({
      async park(parked) {
        await unpark(parked);
        return park(parked);
      },
    }),
  ],
  [
    'messages are unparked although the cursor write fails',
    'the cursor moves and the park changes in one commit, or neither',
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
    'the cursor moves and the park changes in one commit, or neither',
    ({ beside }) => ({ beside: ({ unpark }) => beside({ unpark }) }),
  ],
  [
    'the progress of a stream has no lease',
    'the progress of a stream, if the store reads it separately, is that of its cursor',
    ({ get }) => ({
      async getProgress(key) {
        const cursor = await get(key);
        return cursor && { ...cursor, record: { ...cursor.record, runId: '' } };
      },
    }),
  ],
  [
    'the cursor is read before the message',
    'a look is one snapshot: a message is parked or its number is done',
    ({ get, look }) => ({
      async look(key, place) {
        const cursor = await get(key);
        return { ...(await look(key, place)), cursor };
      },
    }),
  ],
  [
    'prefetching reads past a gap',
    'reads ahead without a gap, of one epoch, and no more than asked',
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
    'many messages are taken out beside one write',
    ({ beside }) => ({
      beside: (change) => beside({ ...change, unpark: change.unpark.slice(0, 1) }),
    }),
  ],
  [
    'blocked streams are not listed',
    'tells the streams of a consumer that stand still',
    () => ({ blockedStreams: async () => [] }),
  ],
  [
    'blocked streams of other consumers are listed',
    'tells the streams of a consumer that stand still',
    ({ blockedStreams }) => ({
      blockedStreams: async (consumer) => [
        ...(await blockedStreams(consumer)),
        ...(await blockedStreams(`${consumer}-d`)),
      ],
    }),
  ],
  [
    'unparking a missing message throws',
    'what is not there is taken out and postponed without harm',
    ({ lowest, unpark }) => ({
      async unpark(place, seen) {
        if (!(await lowest(place.consumer, place.stream))) throw new Error('not found');
        return unpark(place, seen);
      },
    }),
  ],
  [
    'unpark ignores its precondition',
    'takes out what was seen, and not what was parked, or parked again, since',
    ({ unpark }) => ({ unpark: (place) => unpark(place) }),
  ],
  [
    'postpone has no effect',
    'tells the streams whose lowest message is due, of one consumer, and not those that were looked at',
    () => ({ postpone: async () => {} }),
  ],
  [
    'a sweep begins at the first stream again',
    'tells the streams whose lowest message is due, of one consumer, and not those that were looked at',
    ({ due }) => ({ due: (consumer, nowMs) => due(consumer, nowMs) }),
  ],
  [
    'a sweep ends after the messages of one stream',
    'tells a stream once, however many of its messages are due, and so all the others',
    ({ due }) => ({
      async *due(...args) {
        for await (const first of due(...args)) return yield first;
      },
    }),
  ],
  [
    'a watch reports a parked message before there is one',
    'a watch, where the store has one, tells when a consumer gets a parked message',
    () => ({
      watchParked(_, onChange) {
        onChange(true);
        return () => {};
      },
    }),
  ],
  [
    'the message that was parked first is the lowest',
    'the lowest number counts, the older epoch first',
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
