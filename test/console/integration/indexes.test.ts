import { expect, test } from 'vitest';
import { readMessage } from '../../../src/operator/diagnosis/read-message.ts';
import { readProblems } from '../../../src/operator/diagnosis/read-problems.ts';
import type { ReadResult, Sources } from '../../../src/operator/diagnosis/sources.ts';
import { readDuplicates } from '../../../src/operator/reports/duplicates.ts';
import { consoleWorlds, shippedIndexes } from '../../support/setups/emulator-console.ts';

const { indexes = [], fieldOverrides = [] } = shippedIndexes;
const reads: Record<string, (sources: Sources) => Promise<ReadResult>> = {
  now: readProblems,
  message: (sources) => readMessage(sources, 'k'),
  duplicates: readDuplicates,
};

test.each([
  ['ptk-cursors', 'blocked.since', 'now'],
  ['ptk-streams', 'carried.dueAt', 'now'],
  ['ptk-outbox', 'keyHash', 'message'],
  ['ptk-delays', 'keyHash', 'message'],
  ['ptk-duplicates', 'hourAt', 'duplicates'],
  ['ptk-dedup', 'state, failure.name, failure.code', 'now'],
  ['ptk-dedup', 'state, renewedAt', 'now'],
  ['ptk-dedup', 'state, retrying.shard, retrying.untilAt', 'now'],
])('the index of %s on %s is needed only by %s', async (collection, fields, page) => {
  const isLeft = ({ collectionGroup }: { readonly collectionGroup: string }, paths: string) =>
    collectionGroup !== collection || paths !== fields;
  const { open } = await consoleWorlds({
    indexes: indexes.filter((index) =>
      isLeft(index, index.fields.map(({ fieldPath }) => fieldPath).join(', ')),
    ),
    fieldOverrides: fieldOverrides.filter((override) => isLeft(override, override.fieldPath)),
  });
  const { sources } = open();
  const lacking = await Promise.all(
    Object.entries(reads).map(async ([name, read]) =>
      (await read(sources)).lacksIndex ? [name] : [],
    ),
  );
  expect(lacking.flat().join(' ')).toEqual(page);
});
