export type Latest<Value> = { get(key: string): Value | undefined; set(key: string, value: Value): void; delete(key: string): void };

/** A cache of the latest `count` keys at least, and twice as many at most. It drops half at once, which is cheaper than finding the oldest key of a Map. */
export function createLatest<Value>(count: number): Latest<Value> {
  let [newer, older] = [new Map<string, Value>(), new Map<string, Value>()];
  return {
    get: (key) => newer.get(key) ?? older.get(key),
    set(key, value) {
      older.delete(key);
      if (newer.set(key, value).size >= count) [newer, older] = [new Map(), newer];
    },
    delete(key) {
      newer.delete(key);
      older.delete(key);
    },
  };
}
