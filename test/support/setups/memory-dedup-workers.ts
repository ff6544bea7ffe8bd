/**
 * Setup for deduplication tests. Each worker has a real `createDedup`, and all share an in-memory
 * store. The test advances the clock, and no server is started.
 */

import { createDedup } from '../../../src/low-level/dedup.ts';
import type { Handler } from '../../../src/shared/core/delivery.ts';
import { hash } from '../../../src/shared/core/message.ts';
import type { Log, Meter } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { DedupParts } from '../../../src/shared/dedup/key-layer-parts.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { manualSystem } from '../time/manual-system.ts';

export const context = () => ({ signal: new AbortController().signal });

/** A handler that counts its runs and returns `answer`, or throws it if it is an error. */
export const counting = (answer: unknown = undefined) => {
  const handler = Object.assign(
    async () => {
      handler.runs += 1;
      if (answer instanceof Error) throw answer;
      return answer;
    },
    { runs: 0 },
  );
  return handler satisfies Handler;
};

/** A meter that keeps counter totals, keyed by the metric's name and attribute values. */
export function keptMeter(): Meter & { readonly counts: Map<string, number> } {
  const counts = new Map<string, number>();
  return {
    counts,
    record(name, { consumer: _, ...attributes }, value) {
      if (value !== undefined) return;
      const counted = [name, ...Object.values(attributes)].join(' ');
      counts.set(counted, (counts.get(counted) ?? 0) + 1);
    },
  };
}

/**
 * Workers that share one in-memory store and one manual clock. Each worker tracks its own running
 * handlers, like a separate process.
 */
export function dedupWorkers() {
  const system = manualSystem();
  const records = memoryRecordStore<DedupRecord>(system.clock);
  const meter = keptMeter();
  const logged: { level: string; text: string; fields: object }[] = [];
  const at = (level: string) => (fields: object, text: string) =>
    void logged.push({ level, text, fields });
  const log: Log = { ...silentLog, info: at('info'), warn: at('warn'), error: at('error') };
  return {
    system,
    records,
    meter,
    logged,
    worker: (parts: Partial<DedupParts> = {}) =>
      createDedup({
        consumer: 'c',
        store: records,
        system,
        log,
        meter,
        ...parts,
        options: { leaseMs: 3_000, ttlSeconds: 60, storeTimeoutMs: 1_000, ...parts.options },
      }),
    record: async (key: string) => (await records.get(`c~${hash(key)}`))?.record,
  };
}
