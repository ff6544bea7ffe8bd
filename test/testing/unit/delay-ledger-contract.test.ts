import { system } from '../../../src/shared/core/time.ts';
import type { DelayLedger, DelayRecord } from '../../../src/shared/delay/ledger.ts';
import { delayLedgerContract } from '../../../src/testing/contracts/delay-ledger.ts';
import { memoryDelayLedger } from '../../../src/testing/memory-delays.ts';
import { type Broken, findsBrokenStores } from '../../support/fakes/broken-stores.ts';
import { brokenRecordStores } from '../support/broken-record-stores.ts';

/** Entries are changed as they are written. */
const writing =
  (change: (record: DelayRecord) => Partial<DelayRecord>) =>
  ({ put }: DelayLedger): Partial<DelayLedger> => ({
    put: (key, record, ...rest) => put(key, { ...record, ...change(record) }, ...rest),
  });

/** Attributes whose names are refused by a test are left out. */
const withoutAttributes = (isLost: (name: string) => boolean) =>
  writing(({ message }) => {
    const kept = Object.entries(message?.attributes ?? {}).filter(([name]) => !isLost(name));
    return { message: message && { ...message, attributes: Object.fromEntries(kept) } };
  });

const clock = 'a look tells the store’s clock, whether something is there or not';
const pages = 'entries come by state, the earliest due first and then by key, page after page';

const broken: Broken<DelayLedger>[] = [
  [
    'the bytes of a message are kept as text',
    'an entry with a message comes back as it was',
    writing(({ message }) => ({
      message: message && { ...message, data: Buffer.from(`${message.data}`) },
    })),
  ],
  [
    'a message without data is dropped',
    'an entry whose message has no data, attributes or key comes back as it was',
    writing(({ message }) => ({ message: message?.data.length ? message : null })),
  ],
  [
    'a payload is not kept',
    'an entry with a payload comes back as it was',
    writing(() => ({ payload: null })),
  ],
  [
    'a recurrence is not kept',
    'an entry with a pattern comes back as it was',
    writing(() => ({ recurrence: null })),
  ],
  [
    'queued tombstones are not stored',
    'an entry that owes numbers and has seen others comes back as it was',
    writing(() => ({ owed: [] })),
  ],
  [
    'the lease of a run is not kept',
    'an entry that runs comes back as it was',
    writing(() => ({ leaseMs: 0 })),
  ],
  ...(
    [
      ['dots, slashes and blanks in its name', (name) => name.includes('/')],
      ['a backtick in its name', (name) => name.includes('`')],
      ['a name that only begins as a reserved one', (name) => name.startsWith('__')],
      ['the name of an instant of ours', (name) => name === 'publishTime'],
      ['the name of our time to live', (name) => name === 'expireAt'],
      ['a name of 256 bytes', (name) => name.length > 255],
    ] satisfies [string, (name: string) => boolean][]
  ).map(
    ([what, isLost]): Broken<DelayLedger> => [
      `an attribute with ${what} is lost`,
      `an attribute with ${what} comes back, whatever it holds`,
      withoutAttributes(isLost),
    ],
  ),
  [
    'the store’s time is 0 for a missing entry',
    clock,
    ({ look }) => ({
      async look(key) {
        const seen = await look(key);
        return seen.stored ? seen : { ...seen, nowMs: 0 };
      },
    }),
  ],
  [
    'the store’s time is in seconds',
    clock,
    ({ look }) => ({
      async look(key) {
        const { stored, nowMs } = await look(key);
        return { nowMs: nowMs / 1_000, stored: stored && { ...stored, nowMs: nowMs / 1_000 } };
      },
    }),
  ],
  [
    'entries come in the order of their keys',
    pages,
    ({ inState }) => ({
      inState: async (...args) =>
        (await inState(...args)).toSorted((a, b) => (a.key < b.key ? -1 : 1)),
    }),
  ],
  [
    'paging skips entries with the same due time',
    pages,
    ({ inState }) => ({
      inState: (state, limit, after) => inState(state, limit, after && { ...after, key: '~' }),
    }),
  ],
  [
    'listed entries have wrong versions',
    'a listed entry is stored as it is read by its key',
    ({ inState }) => ({
      inState: async (...args) =>
        (await inState(...args)).map(({ key, stored }) => ({
          key,
          stored: { ...stored, version: 'listed' },
        })),
    }),
  ],
  [
    'the due-before count includes its upper bound',
    'counts entries by state, and those that are due before an instant',
    ({ count }) => ({
      count: (state, beforeMs) =>
        beforeMs === undefined ? count(state) : count(state, beforeMs + 1),
    }),
  ],
];

findsBrokenStores(delayLedgerContract, () => memoryDelayLedger(system.clock), [
  ...brokenRecordStores<DelayLedger>(),
  ...broken,
]);
