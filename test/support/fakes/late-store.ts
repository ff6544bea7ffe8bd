import type { RecordStore, Revised } from '../../../src/shared/core/ports.ts';

/** The arguments of a put, and its position among all puts, counted from 1. */
export type SentPut<R> = { readonly nth: number; readonly key: string; readonly record: R };

/**
 * Wraps a store so that puts are applied late, as with a slow or disconnected store: the caller
 * times out, but the write still takes effect. Other methods, and writes made directly to the
 * wrapped store, are not delayed.
 *
 * @param until returns the promise that a put waits for, such as a `gate` or a timer (`after`), or
 * `undefined` for no delay
 */
export const lateStore = <R extends Revised, More extends object>(
  store: RecordStore<R> & More,
  until: (put: SentPut<R>) => Promise<unknown> | undefined,
): RecordStore<R> & More => {
  let puts = 0;
  return {
    ...store,
    async put(key, record, ...rest) {
      puts += 1;
      await until({ nth: puts, key, record });
      return store.put(key, record, ...rest);
    },
  };
};
