import type { Change } from './documents.ts';
import { documentBytes } from './storable.ts';
import type { StoredDocument } from './values.ts';

/** How far into the past production allows reads: one hour. */
export const reachMicros = 3_600_000_000;
/**
 * At most this many old document versions are kept for reads at a past time, so that an hour of
 * heavy writes cannot fill the memory. `mostMebibytes` limits their total size.
 */
export const mostVersions = 10_000;
export const mostMebibytes = 8;

/**
 * The document versions that commits have replaced or deleted. A commit only appends to this log;
 * reads at a past time do all the searching.
 */
export type Past = ReturnType<typeof createPast>;

type Version = {
  readonly document: StoredDocument;
  readonly untilMicros: number;
  readonly bytes: number;
};
type Hold = { readonly atMicros: number; readonly versions: Version[] };

const wasCurrentAt = ({ document, untilMicros }: Version, atMicros: number) =>
  document.updatedAtMicros <= atMicros && atMicros < untilMicros;

export function createPast(sinceMicros: number) {
  /** The old document versions, oldest first. The slots before the index `first` are empty. */
  let versions: (Version | undefined)[] = [];
  let first = 0;
  let keptBytes = 0;
  let knownSinceMicros = sinceMicros;
  const holds = new Map<string, Hold>();

  /**
   * Saves an evicted document version if a reader has pinned a time (`hold`) at which it was
   * current. It is stored only with the last such reader, where the other readers find it too.
   */
  const passToHold = (version: Version) => {
    let keeper: Hold | undefined;
    for (const hold of holds.values()) if (wasCurrentAt(version, hold.atMicros)) keeper = hold;
    keeper?.versions.push(version);
  };
  const trim = (nowMicros: number) => {
    for (let oldest = versions[first]; oldest; oldest = versions[first]) {
      const fits = versions.length - first <= mostVersions && keptBytes <= mostMebibytes * 2 ** 20;
      if (fits && oldest.untilMicros > nowMicros - reachMicros) break;
      versions[first++] = undefined;
      keptBytes -= oldest.bytes;
      knownSinceMicros = oldest.untilMicros;
      passToHold(oldest);
    }
    if (first < mostVersions) return;
    versions = versions.slice(first);
    first = 0;
  };

  return {
    note(changes: Iterable<Change>, commitAtMicros: number): void {
      for (const { name, before, after } of changes) {
        if (!before || before === after) continue;
        const bytes = documentBytes(name, before.fields);
        versions.push({ document: before, untilMicros: commitAtMicros, bytes });
        keptBytes += bytes;
      }
      trim(commitAtMicros);
    },
    /** The earliest read time for which the old versions of all documents are still available. */
    knownSinceMicros: (): number => knownSinceMicros,
    /**
     * The document versions that were current at `atMicros` and have since been replaced or
     * deleted, by name. `atMicros` must be at or after `knownSinceMicros()`, or have been passed to
     * `hold`.
     */
    replacedSince(atMicros: number): ReadonlyMap<string, StoredDocument> {
      const later = versions.slice(
        versions.findLastIndex((version) => !version || version.untilMicros <= atMicros) + 1,
      );
      const handed =
        atMicros < knownSinceMicros ? [...holds.values()].flatMap((hold) => hold.versions) : [];
      const found = new Map<string, StoredDocument>();
      for (const version of [...handed, ...later])
        if (version && wasCurrentAt(version, atMicros))
          found.set(version.document.name, version.document);
      return found;
    },
    /**
     * Keeps the document versions that were current at `atMicros` until `release` is called, even
     * if the limits on the age, number and size of old versions would evict them.
     */
    hold(holder: string, atMicros: number): void {
      holds.set(holder, { atMicros, versions: [] });
    },
    release(holder: string): void {
      const released = holds.get(holder);
      holds.delete(holder);
      for (const version of released?.versions ?? []) passToHold(version);
    },
  };
}
