import { expect, test } from 'vitest';
import { decideClaim } from '../../../src/shared/dedup/decide.ts';
import { type DedupRecord, decodeRecord } from '../../../src/shared/dedup/record.ts';
import { claim, storedRecord as stored } from '../../support/data/dedup-records.ts';

const failureOf = (code: string) => ({
  failure: { name: 'Error', code, place: '', failedAtMs: 5 },
});
const refused = { state: 'failed', ...failureOf('REFUSED') } as const;

test.each<[string, Partial<DedupRecord>, Partial<DedupRecord>]>([
  ['a dead letter without a mark gets one', refused, { givenUp: true }],
  ['a redriven dead letter gets no mark', { ...refused, attempts: 0 }, {}],
  ['a dead letter whose mark is yet to be written gets none', { ...refused, retrying: null }, {}],
  ['a failure that is retried gets no mark', { ...refused, ...failureOf('HANDLER_FAILED') }, {}],
  ['a failure from an expired record gives no mark', { ...refused, firstSeenAtMs: 6 }, {}],
  ['a run under an old mark is not given up', { givenUp: true }, { givenUp: null }],
  [
    'a success under an old mark is not given up',
    { state: 'done', givenUp: true },
    { givenUp: null },
  ],
  ['a crashed run that was given up stays so', { givenUp: true, leaseMs: 0 }, {}],
  [
    'a suspect without a count has crashed once',
    { phase: { runId: 'r', name: 'suspect' } },
    { phase: { runId: 'r', name: 'suspect', crashes: 1 } },
  ],
  ['a count is kept', { phase: { runId: 'r', name: 'isolated', crashes: 3 } }, {}],
  ['a waiting run has not crashed', { phase: { runId: 'r', name: 'waiting' } }, {}],
])('%s', (_, fields, changes) => {
  const current = stored(fields, 0);
  const expected = { ...current, record: { ...current.record, ...changes } };
  expect(decodeRecord(current)).toStrictEqual(expected);
  expect(decodeRecord(expected)).toStrictEqual(expected);
});

test('the next run of a dead letter without a mark shows that the key may have a dead letter', () => {
  expect(decideClaim(stored(refused, 0), { ...claim, maxAttempts: 0 })).toMatchObject({
    kind: 'run',
    write: { givenUp: null },
  });
});

test('the expired lease of a suspect without a count keeps its crash', () => {
  const { runId } = stored({}, 0).record;
  const current = stored({ phase: { runId, name: 'isolated' } }, 500);
  expect(
    decideClaim(current, { ...claim, maxAttempts: 0, execution: { phase: undefined } }),
  ).toMatchObject({ kind: 'run', write: { phase: { name: 'suspect', crashes: 2 } } });
});
