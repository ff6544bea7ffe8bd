/**
 * An insertion-ordered map for thousands of short-lived values, whose deleted values are
 * garbage-collected promptly. V8 often rehashes a busy `Map`, and each obsolete hash table still
 * references its entries and the next table. Once such a table is in the old generation, deleted
 * values survive every minor collection, and their buffers pile up in the C heap, which does not
 * shrink. This map therefore wraps each value in an object that `delete` empties.
 */
export function churnMap<Key, Value>() {
  const cells = new Map<Key, { value: Value | undefined }>();
  return {
    /** Adds an entry. The key must not be in the map yet. */
    add: (key: Key, value: Value): void => void cells.set(key, { value }),
    get: (key: Key): Value | undefined => cells.get(key)?.value,
    delete(key: Key): boolean {
      const cell = cells.get(key);
      if (cell) cell.value = undefined;
      return cells.delete(key);
    },
    size: () => cells.size,
    *values(): Iterable<Value> {
      for (const { value } of cells.values()) yield value as Value;
    },
  };
}
