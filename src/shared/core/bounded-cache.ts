/**
 * A Map of at most `capacity` keys. When it is full, it evicts those that were least recently set.
 */
export class BoundedCache<Key, Value> extends Map<Key, Value> {
  readonly #capacity: number;
  hasEvicted = false;

  constructor(capacity: number) {
    super();
    this.#capacity = capacity;
  }

  override set(key: Key, value: Value): this {
    this.delete(key);
    super.set(key, value);
    if (this.size <= this.#capacity) return this;
    this.hasEvicted = true;
    // Evict 1% at once, because finding the oldest key of a Map gets slower with every deletion.
    for (const oldest of this.keys()) {
      if (this.size <= Math.ceil(this.#capacity * 0.99)) break;
      this.delete(oldest);
    }
    return this;
  }
}
