import type { ConsumerStream, StoredRetryRow } from '../../shared/backends/store/inspection.ts';
import { textOf, unlessUnreadable } from '../../shared/core/errors.ts';
import { memoized } from '../../shared/core/lazy.ts';
import { shortName } from '../../shared/core/names.ts';
import type { RetryOwner } from '../../shared/failures/dead-letters/store.ts';
import { cursorKeyOf } from '../../shared/fifo/cursor.ts';
import { firstOfEach, isOwnConsumer, longestUnswept } from '../names/read-consumers.ts';
import { pauseOf } from '../subscriptions/decide-pause.ts';
import {
  candidateOf,
  decideUnowned,
  type OwnerFacts,
  recordedIn,
  type UnownedWork,
  type WorkKind,
} from './decide-unowned.ts';
import { beginReading } from './reading.ts';
import type { ReadResult, Sources } from './sources.ts';

export type UnownedReport = ReadResult & {
  readonly work: readonly UnownedWork[];
  readonly notChecked: readonly { readonly what: string; readonly why: string }[];
};

type Search = Omit<OwnerFacts, 'record'> & {
  /** The most rows to read for each kind of work. */
  readonly most: number;
  /** Saves the reads and calls for subscriptions whose service was seen in the last 15 minutes. */
  readonly trustsRegistry?: boolean;
  isDeleted(subscription: string): Promise<boolean>;
};

const what = 'stored work without a subscription';

/**
 * Finds stored work that no subscription will run: three reads, and no call to Pub/Sub, while
 * nothing is stored.
 * @throws STORE_UNAVAILABLE
 */
export async function readUnowned(sources: Sources, search: Search): Promise<UnownedReport> {
  const { store } = sources;
  const { most, registered, trustsRegistry } = search;
  const { queries, notChecked, countReads, recordOf, summary, listNotChecked } =
    beginReading(sources);
  const [retries, requested, parked] = await Promise.all([
    firstOfEach<StoredRetryRow>(most, (after) => queries.storedRetries(1, after)),
    queries.deadLetters({ state: 'retrying' }, most),
    // Sweeps postpone only their own messages, so an unowned message comes first.
    longestUnswept(queries, most),
  ]);
  if (retries.length === most || requested.isMore || parked.length === most)
    notChecked.set(`more ${what}`, `only ${most} of each kind were checked`);

  const isDeleted = memoized((name: string) =>
    search.isDeleted(name).catch((error: unknown) => {
      notChecked.set(what, textOf(error));
      return false;
    }),
  );
  const unowned = memoized(async (consumer: string, subscription: string) => {
    if (consumer === '' || subscription === '' || isOwnConsumer(consumer)) return undefined;
    const isUp = registered.some(
      (one) => one.consumer === consumer && one.name === subscription && one.status === 'up',
    );
    if (trustsRegistry && isUp) return undefined;
    const record = await recordOf(consumer);
    const candidate = candidateOf({ consumer, subscription }, { ...search, record });
    if (!candidate) return undefined;
    const deleted = await Promise.all(candidate.heirs.map(isDeleted));
    const lateMs = [...retries, ...requested.rows]
      .filter((row) => row.consumer === consumer && row.subscription === subscription)
      .map(({ dueAtMs }) => queries.nowMs() - dueAtMs);
    const existing = candidate.heirs.filter((_, index) => !deleted[index]);
    const isPaused = registered.some((one) => one.consumer === consumer && pauseOf(one));
    return decideUnowned(candidate, existing, isPaused ? 0 : Math.max(0, ...lateMs));
  });

  /** Only the message names its subscription, so it is read only if that can matter. */
  const ownerOfParked = async ({ consumer, stream }: ConsumerStream): Promise<RetryOwner[]> => {
    const names = recordedIn(await recordOf(consumer)).map(({ name }) => shortName(name));
    if (!(await Promise.all(names.map((name) => unowned(consumer, name)))).some(Boolean)) return [];
    countReads(3);
    const place = await store.cursors.lowest(consumer, stream);
    const found = place && (await store.cursors.look(cursorKeyOf(consumer, stream), place));
    const subscription = shortName(found?.parked?.subscription ?? '');
    return names.includes(subscription) ? [{ consumer, subscription }] : [];
  };

  const parkedBy = await Promise.all(
    parked.map((one) => ownerOfParked(one).catch(unlessUnreadable)),
  );
  const lists: readonly (readonly [WorkKind, readonly RetryOwner[]])[] = [
    ['stored retries', retries],
    ['requested retries of dead letters', requested.rows],
    ['parked messages', parkedBy.flatMap((owners) => owners ?? [])],
  ];
  const found = await Promise.all(
    lists.flatMap(([kind, owners]) =>
      owners.map(async (one) => ({ kind, work: await unowned(one.consumer, one.subscription) })),
    ),
  );
  const work = [...Map.groupBy(found, (one) => one.work)].flatMap(([one, all]) =>
    one ? { ...one, kinds: [...new Set(all.map(({ kind }) => kind))] } : [],
  );
  return { work, notChecked: listNotChecked(), ...summary() };
}
