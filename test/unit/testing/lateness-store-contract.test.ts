import type { LatenessStore } from '../../../src/shared/delay/status.ts';
import { latenessStoreContract } from '../../../src/testing/contracts/lateness-store.ts';
import { memoryLatenessStore } from '../../../src/testing/memory-delays.ts';
import { type Broken, findsBrokenStores } from '../../support/broken-stores.ts';

const broken: Broken<LatenessStore>[] = [
  [
    'an hour without messages is told',
    'holds nothing at first',
    ({ since }) => ({ since: async (fromMs) => [...(await since(fromMs)), {}] }),
  ],
  [
    'of two counters of an hour one is kept',
    'gives back the counts of each counter and hour',
    ({ put }) => ({ put: (hour) => put({ ...hour, counter: 'any' }) }),
  ],
  [
    'counts of the same hour are kept beside those before',
    'counts of the same hour take the place of those before',
    ({ put }) => {
      let puts = 0;
      return { put: (hour) => put({ ...hour, counter: `${hour.counter} ${++puts}` }) };
    },
  ],
  [
    'the hour that begins at the instant is left out',
    'tells the hours that begin at an instant or later',
    ({ since }) => ({ since: (fromMs) => since(fromMs + 1) }),
  ],
];

findsBrokenStores(latenessStoreContract, memoryLatenessStore, broken);
