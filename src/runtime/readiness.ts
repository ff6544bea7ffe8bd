import type { Firestore } from '@google-cloud/firestore';
import { textOf } from '../shared/core/errors.ts';
import type { Clock, Log } from '../shared/core/ports.ts';
import { within } from '../shared/core/time.ts';
import type { Settings } from './settings.ts';

/** Asks a store something that it answers only if it works. */
export type Ask = () => Promise<unknown>;

/** A document that need not be there, in a collection that every deployable may read. */
export const askFirestore =
  (db: Firestore, { COLLECTION_PREFIX }: Settings): Ask =>
  () =>
    db.collection(`${COLLECTION_PREFIX}ptk-dedup`).doc('ready').get();

/** Probes wait for a second or two, and come from every machine that watches. */
const timeoutMs = 2_000;
const restMs = 5_000;

/**
 * Tells whether the stores answer. However often it is called, the stores are asked once in 5 s, and a caller waits no longer than 2 s. Why a store
 * gives no answer is for the log alone.
 */
export function createReadiness(asks: readonly Ask[], clock: Clock, log: Log): () => Promise<boolean> {
  const answered = async () => {
    try {
      await within(clock, timeoutMs, 'STORE_UNAVAILABLE', 'a store', Promise.all(asks.map((ask) => ask())));
      return true;
    } catch (error) {
      log.warn({ reason: textOf(error) }, 'not ready');
      return false;
    }
  };
  let last = { answer: Promise.resolve(true), atMs: Number.NEGATIVE_INFINITY };
  return () => {
    const atMs = clock.monotonicMs();
    if (atMs - last.atMs >= restMs) last = { answer: answered(), atMs };
    return last.answer;
  };
}
