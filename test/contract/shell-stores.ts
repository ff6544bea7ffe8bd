import { expect } from 'vitest';
import { openDedupStore } from '../../src/runtime/dedup-store.ts';
import { readSettings } from '../../src/runtime/settings.ts';
import type { Environment } from '../../src/shared/core/options.ts';
import { silentLog } from '../../src/testing/doubles.ts';
import { dedupRecord } from '../support/dedup-records.ts';

/** Opens the store that the settings name, as a deployable does, and claims a key in it. */
export async function claimedWith(environment: Environment, warnings: object[] = []) {
  const settings = readSettings('redrive', { GOOGLE_CLOUD_PROJECT: 'ptk-shell', STORE: 'redis', ...environment });
  const { store, close } = await openDedupStore(settings, { ...silentLog, warn: (fields) => void warnings.push(fields) });
  try {
    const record = dedupRecord();
    await store.put('c~k', record, 'absent', 60_000);
    expect((await store.get('c~k'))?.record).toEqual(record);
  } finally {
    await close();
  }
  return warnings;
}
