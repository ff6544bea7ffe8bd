import type { RecordStore, Revised } from '../../../src/shared/core/ports.ts';

/** A put as it was sent, and which one it is, from 1. */
export type SentPut<R> = { readonly nth: number; readonly key: string; readonly record: R };

/**
 * A store that applies writes late, as one that is slow or cut off does: its caller gives such a
 * put up, and it lands all the same. Everything else of the store is as it was, and what other
 * processes write through the store itself is at once.
 *
 * @param until what a put waits for before it is applied: a `gate` that the test opens, or a time
 * (`after`); `undefined`: nothing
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
