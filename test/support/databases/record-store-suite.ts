import { afterAll, beforeAll, describe, test } from 'vitest';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { recordStoreContract } from '../../../src/testing/contracts/record-store.ts';
import { dedupRecord } from '../data/dedup-records.ts';

export type Note = DedupRecord & { readonly nested: { readonly atMs: number } | null };

export const note = (runId: string, rev = 1, result = 'x', changes: Partial<Note> = {}): Note => ({
  ...dedupRecord({ runId, rev, result, firstSeenAtMs: 1_769_853_000_123 }),
  nested: { atMs: 7 },
  ...changes,
});

/** Runs the `RecordStore` contract tests against one store, which all the tests share. */
export function recordStoreSuite(
  name: string,
  create: () => Promise<{ readonly store: RecordStore<DedupRecord>; close(): Promise<void> }>,
): void {
  describe(`RecordStore: ${name}`, () => {
    let under: Awaited<ReturnType<typeof create>>;
    beforeAll(async () => {
      under = await create();
    });
    afterAll(() => under.close());
    recordStoreContract({ test }, () => under.store);
  });
}
