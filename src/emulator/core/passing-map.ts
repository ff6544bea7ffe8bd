/** A map, in the order of insertion, for values that come and go by the thousand. */
export type PassingMap<Key, Value> = {
  /** The key must be new. */
  add(key: Key, value: Value): void;
  get(key: Key): Value | undefined;
  delete(key: Key): boolean;
  size(): number;
  values(): Iterable<Value>;
};

/**
 * V8 replaces the table of a busy `Map` again and again, and each dead table keeps its entries and the next table. Once one is in the old
 * generation, deleted values outlive every minor collection, and their payloads pile up in the C heap, which does not shrink. Here a dead table
 * keeps only empty cells.
 */
export function passingMap<Key, Value>(): PassingMap<Key, Value> {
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
