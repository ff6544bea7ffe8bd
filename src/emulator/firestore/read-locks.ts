import { churnMap } from '../core/churn-map.ts';
import type { Change } from './documents.ts';
import type { Predicate } from './filters.ts';

/**
 * Who has read what. Locks are shared: they stop nobody from reading, they only tell whose reads a
 * change would make untrue. A query locks its result: every document that takes part in it, or
 * would.
 */
export type ReadLocks<Holder> = {
  lockDocument(holder: Holder, name: string): void;
  lockResult(holder: Holder, takesPart: Predicate): void;
  release(holder: Holder): void;
  /** Everybody who has read what these changes touch. */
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
      const held = results.get(holder);
      if (held) held.push(takesPart);
      else results.set(holder, [takesPart]);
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

/** Whether a document takes part before or after its change. */
export function touches(takesPart: Predicate, { before, after }: Change): boolean {
  return (before !== undefined && takesPart(before)) || (after !== undefined && takesPart(after));
}
