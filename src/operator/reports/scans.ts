import { createScans, type Scans } from '../../shared/core/continued-scan.ts';
import type { Sources } from '../diagnosis/sources.ts';

/** The scans of one kind for each database, which one view of a page leaves to the next. */
export function scansByStore<Summary>(): (sources: Sources) => Scans<Summary> {
  const byStore = new WeakMap<object, Scans<Summary>>();
  return ({ store: { inspect } }) =>
    byStore.getOrInsertComputed(inspect, () => createScans<Summary>());
}
