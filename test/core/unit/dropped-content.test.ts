import { runInNewContext } from 'node:vm';
import { FieldValue, GeoPoint, Timestamp } from '@google-cloud/firestore';
import { describe, expect, test } from 'vitest';
import { jsonTextOf } from '../../../src/shared/core/publishing.ts';
import { encodeResult } from '../../../src/shared/dedup/verdicts.ts';
import { silentLog } from '../../../src/testing/doubles.ts';

class Money {
  currency = 'EUR';
  #cents = 1999;
  get cents() {
    return this.#cents;
  }
}
class Price extends Money {}
class Token {
  #value = 'secret';
  read() {
    return this.#value;
  }
}
const hidden = Symbol('hidden');
class BySymbol {
  [hidden] = 1;
}
const amounts = new WeakMap<object, number>();
class ByWeakMap {
  id = 1;
  get amount() {
    return amounts.get(this);
  }
}
class Entity {
  first = 'Ada';
  #repository = { save() {} };
  get greeting() {
    return this.#greet();
  }
  #label?: string;
  get label() {
    this.#label ??= this.first.toUpperCase();
    return this.#label;
  }
  get lazyRelation(): never {
    throw new Error('it queries the database');
  }
  #greet() {
    return `Hello, ${this.first}`;
  }
  save() {
    this.#repository.save();
  }
}
class WithoutFields {
  validate() {}
}
class Serialized extends Money {
  toJSON() {
    return { cents: this.cents };
  }
}

const stored = (value: unknown) =>
  encodeResult(
    { maxResultBytes: 1_000, telemetry: { log: silentLog, count() {} } as never },
    value,
    { key: 'k' },
  );

describe('in a message or a stored result', () => {
  test.each<[string, object, string]>([
    ['serverTimestamp', FieldValue.serverTimestamp(), 'FieldValue.serverTimestamp()'],
    ['increment', FieldValue.increment(1), 'FieldValue.increment()'],
    ['arrayUnion', FieldValue.arrayUnion(1), 'FieldValue.arrayUnion()'],
    ['delete', FieldValue.delete(), 'FieldValue.delete()'],
    ['a private field with a getter', new Money(), 'instance of Money'],
    ['an inherited private field', new Price(), 'instance of Price'],
    ['a private field with a method', new Token(), 'toJSON'],
    ['a field under a symbol', new BySymbol(), 'toJSON'],
    ['a field in a WeakMap', new ByWeakMap(), 'toJSON'],
    ['an object with only inherited fields', Object.create({ id: 1 }), 'toJSON'],
    ['a toJSON that returns private fields', { toJSON: () => new Money() }, 'Money'],
  ])('%s is refused', (_, value, text) => {
    expect(() => jsonTextOf({ in: [value] })).toThrow(
      expect.objectContaining({
        code: 'MALFORMED_MESSAGE',
        message: expect.stringContaining(text),
      }),
    );
    expect(stored({ in: [value] })).toBeNull();
  });

  test.each<[string, object]>([
    ['an entity with methods and computed getters', new Entity()],
    ['an entity whose fields are all unset', new WithoutFields()],
    ['private fields with a toJSON', new Serialized()],
    ['an object without a prototype', Object.create(null)],
    ['objects of another realm', runInNewContext('[{}, { id: 1 }, new (class { id = 1 })()]')],
    ["Firestore's data types", [new Timestamp(1, 2), new GeoPoint(1, 2), FieldValue.vector([1])]],
  ])('%s passes', (_, value) => {
    expect(jsonTextOf(value)).toBe(JSON.stringify(value));
    expect(stored(value)).toBe(JSON.stringify([value]));
  });
});
