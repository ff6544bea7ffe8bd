import type { LatenessStore } from '../../../src/shared/delay/status.ts';
import { latenessStoreContract } from '../../../src/testing/contracts/lateness-store.ts';
import { memoryLatenessStore } from '../../../src/testing/memory-delays.ts';
import { type Broken, findsBrokenStores } from '../../support/fakes/broken-stores.ts';

const broken: Broken<LatenessStore>[] = [
  [
    'an hour without messages is returned',
    'an empty store returns no counts',
    ({ since }) => ({ since: async (fromMs) => [...(await since(fromMs)), {}] }),
  ],
  [
    'two counters of one hour overwrite each other',
    'gives back the counts of each counter and hour',
    ({ put }) => ({ put: (hour) => put({ ...hour, counter: 'any' }) }),
  ],
  [
    'new counts do not replace earlier counts of the hour',
    'put replaces the earlier counts of the same counter and hour',
    ({ put }) => {
      let puts = 0;
      return { put: (hour) => put({ ...hour, counter: `${hour.counter} ${++puts}` }) };
    },
  ],
  [
    'the hour at the lower bound is omitted',
    'since returns the hours that start at or after the given time',
    ({ since }) => ({ since: (fromMs) => since(fromMs + 1) }),
  ],
];

findsBrokenStores(latenessStoreContract, memoryLatenessStore, broken);
