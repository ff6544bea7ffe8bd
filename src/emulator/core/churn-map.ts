/** An insertion-ordered map for thousands of short-lived values. */
export type ChurnMap<Key, Value> = {
  /** Adds an entry. The key must not be in the map yet. */
  add(key: Key, value: Value): void;
  get(key: Key): Value | undefined;
  delete(key: Key): boolean;
  size(): number;
  values(): Iterable<Value>;
};

/**
 * V8 keeps rehashing a busy `Map`, and each obsolete table references its entries and the next
 * table. Once an obsolete table reaches the old generation, deleted values survive every minor
 * collection, and their payloads pile up in the C heap, which does not shrink. Here values sit in
 * cells that `delete` empties, so an obsolete table retains no value.
 */
export function churnMap<Key, Value>(): ChurnMap<Key, Value> {
  const cells = new Map<Key, { value: Value | undefined }>();
  return {
    add: (key, value) => void cells.set(key, { value }),
    get: (key) => cells.get(key)?.value,
    delete(key) {
      const cell = cells.get(key);
      if (cell) cell.value = undefined;
      return cells.delete(key);
    },
    size: () => cells.size,
    *values() {
      for (const { value } of cells.values()) yield value as Value;
    },
  };
}
