import { expect, test } from 'vitest';
import {
  dataFingerprintOf,
  encodeName,
  hash,
  keyHashOf,
  shardOf,
} from '../../../src/shared/core/message.ts';
import { ledgerKeyOf } from '../../../src/shared/delay/ledger.ts';
import { entryIdOf } from '../../../src/shared/outbox/store.ts';
import { idVectors } from '../../support/data/id-vectors.ts';

const functions: Readonly<Record<string, (...inputs: string[]) => string>> = {
  enc: (name) => encodeName(name, 'the name'),
  sha: hash,
  shard: (name) => String(shardOf(name)),
  keyHash: keyHashOf,
  fingerprint: (text, times = '1') =>
    dataFingerprintOf({ data: Buffer.from(text.repeat(Number(times))) }),
  'outbox id': (stream, key) => entryIdOf({ stream, key }),
  'ledger id': ledgerKeyOf,
};

test('the manual has a test vector for each id and hash that a publisher needs', () => {
  expect(new Set(idVectors.map(({ name }) => name))).toEqual(new Set(Object.keys(functions)));
});

test.each(idVectors)(
  'the test vector for $name of $inputs matches the source',
  ({ name, inputs, result }) => {
    expect(functions[name]?.(...inputs)).toBe(result);
  },
);
