/**
 * Setup for `idempotent`: the real wrappers, on an in-memory store with injected write faults and a
 * manual clock. No server is started.
 */

import type { Log, RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { createIdempotent, type IdempotentParts } from '../../../src/shared/dedup/idempotent.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { faultyStore, type StoreFault } from '../../support/fakes/faulty-store.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

type Parts = Partial<Omit<IdempotentParts, 'store'>> & {
  readonly faults?: (StoreFault | 'none')[];
};

/** Workers that share an in-memory store, whose puts fail with `faults` in order. */
export function idempotentWorkers({ faults = [], ...parts }: Parts = {}) {
  const system = manualSystem();
  const records = memoryRecordStore<DedupRecord>(system.clock);
  const store = faultyStore(records, faults);
  const warnings: unknown[][] = [];
  const log: Log = { ...silentLog, warn: (...args) => warnings.push(args) };
  const counted: string[] = [];
  const meter = {
    record: (name: string, attributes: object) =>
      void counted.push(`${name} ${Object.values(attributes).slice(1)}`.trim()),
  };
  /** Creates a worker with its own local state, as a separate process would have. */
  const worker = (over: RecordStore<DedupRecord> = store, more: Partial<IdempotentParts> = {}) => {
    const { options, ...rest } = { ...parts, ...more };
    return createIdempotent({
      consumer: 'jobs',
      store: over,
      system,
      log,
      ...rest,
      options: { leaseMs: 3_000, ...options },
    });
  };
  return {
    system,
    records,
    store,
    worker,
    warnings,
    /** A worker with a meter. `counted` lists its metrics, except the store's. */
    metered: () => worker(store, { meter }),
    counted: () => counted.filter((name) => !name.startsWith('ptk.store')),
  };
}

/** A function that counts its calls, and returns `result` or throws it if it is an error. */
export const working = (result: unknown = undefined) => {
  const work = Object.assign(
    async () => {
      work.runs += 1;
      if (result instanceof Error) throw result;
      return result;
    },
    { runs: 0 },
  );
  return work;
};
