import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { RecordStore, Revised } from '../../../src/shared/core/ports.ts';

export type StoreFault =
  /** The write is applied, but the caller gets an error. */
  | 'answer-lost'
  /** The write is not applied, and the caller gets an error. */
  | 'failed'
  /**
   * The write is applied, but the caller gets a conflict with its own write. This happens when a
   * client retries a commit internally.
   */
  | 'own-conflict';

/** Wraps a store so that successive puts suffer the given faults. Later puts succeed. */
export function faultyStore<R extends Revised>(
  store: RecordStore<R>,
  faults: (StoreFault | 'none')[],
): RecordStore<R> & { readonly calls: string[] } {
  const calls: string[] = [];
  return {
    calls,
    async get(key) {
      calls.push('get');
      return store.get(key);
    },
    async put(key, record, expected, keepMs) {
      calls.push('put');
      const fault = faults.shift();
      if (fault === 'failed') throw new ToolkitError('STORE_UNAVAILABLE', 'fault: not applied');
      const result = await store.put(key, record, expected, keepMs);
      if (fault === 'answer-lost')
        throw new ToolkitError('STORE_UNAVAILABLE', 'fault: answer lost');
      if (fault === 'own-conflict') return { conflict: await store.get(key) };
      return result;
    },
  };
}

/** A store that never answers. */
export const silentStore = <R extends Revised>(): RecordStore<R> => ({
  get: () => new Promise(() => {}),
  put: () => new Promise(() => {}),
});
