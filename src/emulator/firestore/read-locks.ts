import { churnMap } from '../core/churn-map.ts';
import type { Change } from './documents.ts';
import type { Predicate } from './filters.ts';

/**
 * Tracks what each transaction has read. The locks are shared and never block a read; they identify
 * the transactions whose reads a change would invalidate. A query locks its result range, including
 * documents that would enter the result.
 */
export type ReadLocks<Holder> = {
  lockDocument(holder: Holder, name: string): void;
  lockResult(holder: Holder, takesPart: Predicate): void;
  release(holder: Holder): void;
  /** The transactions that have read something that these changes would modify. */
  holdersOf(changes: Iterable<Change>): Set<Holder>;
};

export function createReadLocks<Holder>(): ReadLocks<Holder> {
  const byName = churnMap<string, Set<Holder>>();
  const names = churnMap<Holder, string[]>();
  const results = new Map<Holder, Predicate[]>();
  return {
    lockDocument(holder, name) {
      const holders = byName.get(name);
      if (holders?.has(holder)) return;
      if (holders) holders.add(holder);
      else byName.add(name, new Set([holder]));
      const held = names.get(holder);
      if (held) held.push(name);
      else names.add(holder, [name]);
    },
    lockResult(holder, takesPart) {
      results.getOrInsert(holder, []).push(takesPart);
    },
    release(holder) {
      for (const name of names.get(holder) ?? []) {
        const holders = byName.get(name);
        holders?.delete(holder);
        if (holders?.size === 0) byName.delete(name);
      }
      names.delete(holder);
      results.delete(holder);
    },
    holdersOf(changes) {
      const found = new Set<Holder>();
      if (names.size() === 0 && results.size === 0) return found;
      for (const change of changes) {
        for (const holder of byName.get(change.name) ?? []) found.add(holder);
        for (const [holder, held] of results)
          if (held.some((takesPart) => touches(takesPart, change))) found.add(holder);
      }
      return found;
    },
  };
}

/** Whether the changed document matches the predicate before or after the change. */
export function touches(takesPart: Predicate, { before, after }: Change): boolean {
  return (before !== undefined && takesPart(before)) || (after !== undefined && takesPart(after));
}
