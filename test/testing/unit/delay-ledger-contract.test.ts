import { system } from '../../../src/shared/core/time.ts';
import type { DelayLedger, DelayRecord } from '../../../src/shared/delay/ledger.ts';
import { delayLedgerContract } from '../../../src/testing/contracts/delay-ledger.ts';
import { memoryDelayLedger } from '../../../src/testing/memory-delays.ts';
import { type Broken, findsBrokenStores } from '../../support/fakes/broken-stores.ts';
import { brokenRecordStores } from '../support/broken-record-stores.ts';

/** Breaks a store of delayed messages so that `change` alters every entry that is written. */
const writing =
  (change: (record: DelayRecord) => Partial<DelayRecord>) =>
  ({ put }: DelayLedger): Partial<DelayLedger> => ({
    put: (key, record, ...rest) => put(key, { ...record, ...change(record) }, ...rest),
  });

/** Breaks a store of delayed messages so that it drops the attributes that `isLost` selects. */
const withoutAttributes = (isLost: (name: string) => boolean) =>
  writing(({ message }) => {
    const kept = Object.entries(message?.attributes ?? {}).filter(([name]) => !isLost(name));
    return { message: message && { ...message, attributes: Object.fromEntries(kept) } };
  });

const clock = 'look returns the store’s time for existing and missing entries';
const pages = 'inState pages through the entries of a state, ordered by due time and then by key';

const broken: Broken<DelayLedger>[] = [
  [
    'the bytes of a message are kept as text',
    'an entry with a message is read back unchanged',
    writing(({ message }) => ({
      message: message && { ...message, data: Buffer.from(`${message.data}`) },
    })),
  ],
  [
    'a message without data is dropped',
    'an entry whose message has no data, attributes or key is read back unchanged',
    writing(({ message }) => ({ message: message?.data.length ? message : null })),
  ],
  [
    'a payload is not kept',
    'an entry with a payload is read back unchanged',
    writing(() => ({ payload: null })),
  ],
  [
    'a recurrence is not kept',
    'an entry with a cron schedule is read back unchanged',
    writing(() => ({ recurrence: null })),
  ],
  [
    'queued tombstones are not stored',
    'an entry with queued tombstones and earlier instructions is read back unchanged',
    writing(() => ({ owed: [] })),
  ],
  [
    'the lease of a run is not kept',
    'an entry with a lease is read back unchanged',
    writing(() => ({ leaseMs: 0 })),
  ],
  ...(
    [
      ['dots, slashes and blanks in its name', (name) => name.includes('/')],
      ['a backtick in its name', (name) => name.includes('`')],
      ['a name that starts with two underscores', (name) => name.startsWith('__')],
      ['the name publishTime', (name) => name === 'publishTime'],
      ['the name expireAt', (name) => name === 'expireAt'],
      ['a name of 256 bytes', (name) => name.length > 255],
    ] satisfies [string, (name: string) => boolean][]
  ).map(
    ([what, isLost]): Broken<DelayLedger> => [
      `an attribute with ${what} is lost`,
      `an attribute with ${what} is read back unchanged for empty, numeric and long values`,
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
    'inState returns the same record, version and write time as get',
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
    'count filters entries by state, and optionally by an exclusive upper bound on the due time',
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
