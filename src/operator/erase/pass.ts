import type { Store } from '../../shared/backends/store/store.ts';
import type { Log, System } from '../../shared/core/ports.ts';
import { isReadable, settledPut } from '../../shared/core/records.ts';
import { forEachConcurrently, withStoreTimeouts } from '../../shared/core/time.ts';
import { closed } from '../../shared/failures/dead-letters/decide.ts';
import type { Closing, ListedDeadLetter } from '../../shared/failures/dead-letters/store.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';
import type { Listed, ListedRecords } from '../../shared/fifo/retention/stream-records.ts';

export const places = [
  'outbox',
  'delays',
  'parked',
  'retries',
  'deadLetters',
  'dedup',
  'cursors',
  'payloads',
  'registrations',
] as const;
export type RecordLocation = (typeof places)[number];

export type RemovalParts = {
  readonly store: Omit<Store<unknown>, 'transaction'>;
  readonly system: System;
  readonly log: Log;
  /** Called after each page, with the number of records that were read in that place. */
  readonly onProgress?: ((place: RecordLocation, read: number) => void) | undefined;
};

export type Removal = {
  /** How many records were changed or deleted; in a preview, how many would be. */
  readonly counts: Readonly<Record<RecordLocation, number>>;
  /** Records that may still hold data. The command must be repeated for them. */
  readonly left: readonly {
    readonly place: RecordLocation;
    readonly why: string;
    readonly count: number;
  }[];
};

/**
 * What to do with a record: nothing, leave it for a reason, or make a change. A change resolves to
 * false if the record has another version by now, or to a reason for leaving it.
 */
export type Plan = undefined | { readonly left: string } | Change;
type Change = () => Promise<boolean | { readonly left: string }>;

export const callTimeoutMs = fifoOptions.storeTimeoutMs.default;
export const inUse = { left: 'a worker is using it' } as const;
const pageSize = 200;
const recordsAtOnce = 16;
const tries = 5;

export const timed = <S extends object>({ system }: RemovalParts, port: S): S =>
  withStoreTimeouts(port, system.clock, callTimeoutMs);

/** The parts for `settledGet` and `settledPut`. */
export const partsFor = <S>(system: System, store: S) => ({
  store,
  system,
  storeTimeoutMs: callTimeoutMs,
});

/** The change that closes a dead letter. */
export function closingChange(
  { store, system }: RemovalParts,
  { id, record, version }: ListedDeadLetter,
  how: Closing,
): Change {
  const write = closed({ ...record, rev: record.rev + 1, opId: system.randomId() }, how);
  const letters = partsFor(system, store.deadLetters);
  return async () =>
    (await settledPut(letters, id, write, version, write.keepMs)).kind === 'applied';
}

/** Every page of the records whose ids begin with `prefix`. @throws STORE_UNAVAILABLE */
export async function* pagesOf<R>(
  parts: RemovalParts,
  records: Pick<ListedRecords<R>, 'list'>,
  prefix = '',
): AsyncGenerator<readonly Listed<R>[]> {
  for (let after: string | undefined; ;) {
    const page = await timed(parts, records).list(prefix, pageSize, after);
    yield page;
    if (page.length < pageSize) return;
    after = page.at(-1)?.id;
  }
}

const zeros = () =>
  Object.fromEntries(places.map((one) => [one, 0])) as Record<RecordLocation, number>;

export type Pass = ReturnType<typeof beginPass>;

/** One pass over the store. It keeps no state there, so an interrupted pass is simply repeated. */
export function beginPass(parts: RemovalParts, isPreview: boolean) {
  const [counts, read] = [zeros(), zeros()];
  const left: { place: RecordLocation; why: string; count: number }[] = [];

  const leave = (place: RecordLocation, why: string): void => {
    const known = left.find((one) => one.place === place && one.why === why);
    if (known) known.count += 1;
    else left.push({ place, why, count: 1 });
  };
  /** @returns false if the record must be read again */
  const carryOut = async (place: RecordLocation, plan: Plan): Promise<boolean> => {
    const end = typeof plan === 'function' ? isPreview || (await plan()) : plan;
    if (end === true) counts[place] += 1;
    else if (end) leave(place, end.left);
    return end !== false;
  };
  const onPage = (place: RecordLocation, size: number): void => {
    read[place] += size;
    parts.onProgress?.(place, read[place]);
  };

  return {
    isPreview,
    result: { counts, left } as Removal,

    /** For items that cannot be read again. */
    async page<Item>(
      place: RecordLocation,
      items: readonly Item[],
      planOf: (item: Item) => Promise<Plan>,
    ) {
      await forEachConcurrently(recordsAtOnce, items, async (item) => {
        if (!(await carryOut(place, await planOf(item)))) leave(place, inUse.left);
      });
      onPage(place, items.length);
    },

    async each<R>(
      place: RecordLocation,
      records: ListedRecords<R>,
      planOf: (listed: Listed<R>) => Plan | Promise<Plan>,
      prefix = '',
    ): Promise<void> {
      const visit = async (first: Listed<R>): Promise<void> => {
        let listed: Listed<R> | undefined = first;
        for (let tried = 0; listed?.id === first.id; tried++) {
          if (!isReadable(Object(listed.record)))
            return leave(place, 'a later version wrote it; run the command with that version');
          if (tried === tries) return leave(place, inUse.left);
          if (await carryOut(place, await planOf(listed))) return;
          [listed] = await timed(parts, records).list(first.id, 1);
        }
      };
      for await (const page of pagesOf(parts, records, prefix)) {
        await forEachConcurrently(recordsAtOnce, page, visit);
        onPage(place, page.length);
      }
    },
  };
}

export const totalOf = ({ counts }: Pick<Removal, 'counts'>): number =>
  places.reduce((sum, place) => sum + counts[place], 0);

const mostPasses = 3;

/**
 * A worker may move a message to a place that a pass has already read. So the pass is repeated
 * until it changes nothing.
 */
export async function untilClean(
  parts: RemovalParts,
  isPreview: boolean,
  run: (pass: Pass) => Promise<void>,
): Promise<Removal> {
  const counts = zeros();
  for (let passes = 1; ; passes++) {
    const pass = beginPass(parts, isPreview);
    await run(pass);
    const { result } = pass;
    for (const place of places) counts[place] += result.counts[place];
    if (isPreview || totalOf(result) === 0) return { counts, left: result.left };
    if (passes < mostPasses) continue;
    const why = 'workers are still storing such messages, so there may be more';
    const busy = places.filter((place) => result.counts[place] > 0);
    const more = busy.map((place) => ({ place, why, count: result.counts[place] }));
    return { counts, left: [...result.left, ...more] };
  }
}

export const hasRecords = (removal: Removal): boolean =>
  totalOf(removal) > 0 || removal.left.length > 0;
