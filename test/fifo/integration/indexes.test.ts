import { readFileSync } from 'node:fs';
import type { Firestore } from '@google-cloud/firestore';
import { afterAll, describe, expect, test } from 'vitest';
import {
  checkIndexes,
  type IndexDefinitions,
} from '../../../src/emulator/firestore/index-definitions.ts';
import { startEmulator } from '../../../src/emulator/server.ts';
import { firestoreFifoStore } from '../../../src/shared/backends/firestore/fifo.ts';
import { type FifoStore, parkedFor } from '../../../src/shared/fifo/store.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { firestoreClient } from '../../support/clients/targets.ts';
import { collected } from '../../support/data/collected.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const file = new URL('../../../terraform/firestore.indexes.json', import.meta.url);
const shipped = checkIndexes(JSON.parse(readFileSync(file, 'utf8')));
const { indexes = [], fieldOverrides = [] } = shipped;

/** Every Firestore query that ordered delivery (`fifo`) makes. */
const queries: Record<string, (store: FifoStore) => Promise<unknown>> = {
  'what follows a place': (store) =>
    store.ahead({ consumer: 'c', stream: 's', epoch: 1, seq: 2 }, 10),
  'the lowest of a stream': (store) => store.lowest('c', 's'),
  'the lowest after a gap': async (store) =>
    store.lowestFrom({ consumer: 'c', stream: 's', epoch: 1, seq: 2 }),
  'what is due': async (store) => {
    await store.park(
      parkedFor({ consumer: 'c', stream: 's', epoch: 1, seq: 2 }, testMessage(), 'early', 0, 0),
    );
    return collected(store.due('c', 5));
  },
  'the watch of several consumers': (store) => {
    const { promise, resolve, reject } = Promise.withResolvers();
    const stops = ['a', 'b'].map((consumer) => store.watchParked?.(consumer, resolve, reject));
    return promise.finally(() => stops.map((stop) => stop?.()));
  },
  'how many wait': (store) => store.waiting('c', 's'),
  'the streams that stand still': (store) => store.blockedStreams('c'),
};

/**
 * Whether an index is used by ordered delivery. The index on `blocked.since` is used by the
 * console.
 */
const isFifoIndex = ({
  collectionGroup,
  fieldPath,
}: {
  readonly collectionGroup: string;
  readonly fieldPath?: string;
}) => /^ptk-(parked|cursors)$/.test(collectionGroup) && fieldPath !== 'blocked.since';
/**
 * One test case per index that ordered delivery uses: the index's field names, and all index
 * definitions except that one.
 */
const without: readonly (readonly [string, IndexDefinitions])[] = [
  ...indexes.filter(isFifoIndex).map((left) => {
    const name = left.fields.map(({ fieldPath }) => fieldPath).join(', ');
    return [name, { ...shipped, indexes: indexes.filter((index) => index !== left) }] as const;
  }),
  ...fieldOverrides
    .filter((override) => isFifoIndex(override) && override.indexes?.length)
    .map(
      (left) =>
        [
          left.fieldPath,
          { ...shipped, fieldOverrides: fieldOverrides.filter((override) => override !== left) },
        ] as const,
    ),
];

describe('terraform/firestore.indexes.json', () => {
  const closing: (() => Promise<void>)[] = [];
  afterAll(() => Promise.all(closing.map((close) => close())));
  const databaseWith = async (definitions: IndexDefinitions): Promise<Firestore> => {
    const emulator = await startEmulator({ firestore: { indexes: definitions } });
    const db = firestoreClient(emulator.firestore.address, 'ptk-fifo-indexes');
    closing.push(async () => {
      await db.terminate();
      await emulator.close();
    });
    return db;
  };
  const refusedBy = async (db: Firestore): Promise<string[]> => {
    const store = firestoreFifoStore(db, system.clock);
    const asked = Object.entries(queries).map(async ([name, query]) => {
      const error = await query(store).then(
        () => undefined,
        (reason: Error) => reason,
      );
      if (error) expect(error.message).toContain('The query requires an index');
      return error ? [name] : [];
    });
    return (await Promise.all(asked)).flat();
  };

  test('has what every query of the fifo layer needs', async () => {
    expect(await refusedBy(await databaseWith(shipped))).toEqual([]);
  });

  test('has no unused index: removing an index fails exactly the queries that need it', async () => {
    const refused = await Promise.all(
      without.map(async ([name, left]) => [name, await refusedBy(await databaseWith(left))]),
    );
    expect(Object.fromEntries(refused)).toEqual({
      'consumer, dueAt': ['what is due', 'the watch of several consumers'],
      'consumer, stream, epoch, seq': [
        'what follows a place',
        'the lowest of a stream',
        'the lowest after a gap',
        'what is due',
        'how many wait',
      ],
      'blocked.seq': ['the streams that stand still'],
    });
  });

  test.each([
    [
      'ptk-parked',
      ['consumer', 'stream', 'epoch', 'seq', 'dueAt', 'parkedAt', 'shard', 'reason', 'message'],
    ],
    ['ptk-cursors', ['last', 'rev', 'runId', 'attempts', 'blocked', 'skipped', 'recent']],
    ['ptk-dedup', ['key', 'state', 'rev', 'firstSeenAt', 'expireAt', 'result']],
  ])(
    'has no unused single-field index on %s, since sequential values would limit writes',
    async (collection, fields) => {
      const db = await databaseWith(shipped);
      for (const field of fields)
        await expect(db.collection(collection).orderBy(field).get()).rejects.toThrow(
          /requires an index/,
        );
    },
  );
});
