import { expect } from 'vitest';
import { configOf } from '../../../../src/runtime/config/config.ts';
import { openRuntime } from '../../../../src/runtime/open.ts';
import type { Environment } from '../../../../src/shared/core/options.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { dedupRecord } from '../../../support/data/dedup-records.ts';

/** Opens the store that the settings name, as a deployable does, and claims a key in it. */
export async function claimedWith(environment: Environment, warnings: object[] = []) {
  const config = configOf('redrive', {
    GOOGLE_CLOUD_PROJECT: 'ptk-stores',
    STORE: 'redis',
    ...environment,
  });
  const { records, close } = openRuntime(config, {
    log: { ...silentLog, warn: (fields) => void warnings.push(fields) },
  });
  try {
    const store = await records();
    const record = dedupRecord();
    await store.put('c~k', record, 'absent', 60_000);
    // The store adds two fields to the record of a running handler: when its lease was renewed, and
    // which process holds the lease.
    const marks = {
      renewedAtMs: expect.any(Number),
      process: expect.stringContaining(`pid ${process.pid}`),
    };
    expect((await store.get('c~k'))?.record).toEqual({ ...record, ...marks });
  } finally {
    await close();
  }
  return warnings;
}
