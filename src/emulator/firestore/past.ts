import type { Change } from './documents.ts';
import { documentBytes } from './storable.ts';
import type { StoredDocument } from './values.ts';

/** Production reads back an hour. */
export const reachMicros = 3_600_000_000;
/** A busy hour must not fill the memory. */
export const mostVersions = 10_000;
export const mostMebibytes = 8;

/**
 * The versions that commits have replaced or deleted. A commit only appends to them: all searching
 * is left to who reads the past.
 */
export type Past = {
  note(changes: Iterable<Change>, commitAtMicros: number): void;
  /** From this instant on every version is known. */
  knownSinceMicros(): number;
  /**
   * The versions that held at an instant and hold no longer, by name. The instant is a known one,
   * or is being held.
   */
  replacedSince(atMicros: number): ReadonlyMap<string, StoredDocument>;
  /** Keeps what held at an instant, beyond the limits, until the holder is released. */
  hold(holder: string, atMicros: number): void;
  release(holder: string): void;
};

type Version = {
  readonly document: StoredDocument;
  readonly untilMicros: number;
  readonly bytes: number;
};
type Hold = { readonly atMicros: number; readonly versions: Version[] };

const heldAt = ({ document, untilMicros }: Version, atMicros: number) =>
  document.updatedAtMicros <= atMicros && atMicros < untilMicros;

export function createPast(sinceMicros: number): Past {
  /** Oldest first, from `first` on: the places before it are empty. */
  let versions: (Version | undefined)[] = [];
  let first = 0;
  let keptBytes = 0;
  let knownSinceMicros = sinceMicros;
  const holds = new Map<string, Hold>();

  /** The latest hold that sees a version keeps it for all; without one it is gone. */
  const handOver = (version: Version) => {
    let keeper: Hold | undefined;
    for (const hold of holds.values()) if (heldAt(version, hold.atMicros)) keeper = hold;
    keeper?.versions.push(version);
  };
  const trim = (nowMicros: number) => {
    for (let oldest = versions[first]; oldest; oldest = versions[first]) {
      const fits = versions.length - first <= mostVersions && keptBytes <= mostMebibytes * 2 ** 20;
      if (fits && oldest.untilMicros > nowMicros - reachMicros) break;
      versions[first++] = undefined;
      keptBytes -= oldest.bytes;
      knownSinceMicros = oldest.untilMicros;
      handOver(oldest);
    }
    if (first < mostVersions) return;
    versions = versions.slice(first);
    first = 0;
  };

  return {
    note(changes, commitAtMicros) {
      for (const { name, before, after } of changes) {
        if (!before || before === after) continue;
        const bytes = documentBytes(name, before.fields);
        versions.push({ document: before, untilMicros: commitAtMicros, bytes });
        keptBytes += bytes;
      }
      trim(commitAtMicros);
    },
    knownSinceMicros: () => knownSinceMicros,
    replacedSince(atMicros) {
      const later = versions.slice(
        versions.findLastIndex((version) => !version || version.untilMicros <= atMicros) + 1,
      );
      const handed =
        atMicros < knownSinceMicros ? [...holds.values()].flatMap((hold) => hold.versions) : [];
      const found = new Map<string, StoredDocument>();
      for (const version of [...handed, ...later])
        if (version && heldAt(version, atMicros))
          found.set(version.document.name, version.document);
      return found;
    },
    hold(holder, atMicros) {
      holds.set(holder, { atMicros, versions: [] });
    },
    release(holder) {
      const released = holds.get(holder);
      holds.delete(holder);
      for (const version of released?.versions ?? []) handOver(version);
    },
  };
}
