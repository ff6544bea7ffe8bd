import { expect, test } from 'vitest';
import { type DedupRecord, decideClaim, releasedRecord } from '../../../src/shared/dedup/decide.ts';
import { endIfWithdrawn } from '../../../src/shared/dedup/withdrawals.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { claim, dedupRecord, storedRecord } from '../../support/data/dedup-records.ts';

/** The dedup record that a message writes to claim its key, after any earlier lease has expired. */
function claimed(before: DedupRecord, fingerprint: string): DedupRecord {
  const decision = decideClaim(storedRecord(before, 1_000), { ...claim, fingerprint });
  if (decision.kind !== 'run') throw new Error(`the claim is refused as ${decision.kind}`);
  return decision.write;
}

const failure = { name: 'Error', code: '', place: '' };

test.each([
  ['is frozen', (record: DedupRecord) => record],
  ['has failed', (record: DedupRecord) => releasedRecord(record, { failure }, 0)],
])('a discarded message does not take the key of a new publish whose run %s', async (_, endRun) => {
  const discarded = dedupRecord({
    state: 'failed',
    attempts: 0,
    givenUp: true,
    fingerprint: 'old',
  });
  const takenOver = claimed(endRun(claimed(discarded, 'new')), 'old');
  const end = await endIfWithdrawn({ staysEnded: async () => true }, takenOver, testMessage({}));
  expect(end).toMatchObject({ state: 'released', value: { verdict: { reason: 'superseded' } } });
  expect(claimed(releasedRecord(takenOver, { givenUp: true }, 0), 'new')).toMatchObject({
    fingerprint: 'new',
    attempts: 1,
  });
});
