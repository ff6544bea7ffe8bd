import assert from 'node:assert/strict';

/**
 * The function that registers a test: `test` from Vitest, Jest or `node:test`, or `{ test: it }`
 * for Mocha.
 */
export type ContractHooks = { readonly test: (title: string, run: () => Promise<void>) => unknown };

/** Returns the store at the start of each test. It may return the same store every time. */
export type OpenStore<S> = () => S | Promise<S>;

/**
 * Registers a test for each call of a store whose database cannot be reached. The error code
 * matters: it causes a redelivery, and makes the caller check whether a write was applied after
 * all.
 */
export function downTests<S>(
  { test }: ContractHooks,
  openDown: OpenStore<S> | undefined,
  calls: Readonly<Record<string, (store: S) => Promise<unknown>>>,
): void {
  if (!openDown) return;
  for (const [name, call] of Object.entries(calls)) {
    test(`${name} throws STORE_UNAVAILABLE where the store cannot be reached`, async () => {
      const store = await openDown();
      await assert.rejects(async () => call(store), { code: 'STORE_UNAVAILABLE' });
    });
  }
}

/**
 * Compares stored values. Bytes are compared by value, whatever their class, and an `undefined`
 * field equals a missing field.
 */
export const assertStored = (actual: unknown, expected: unknown): void =>
  assert.deepEqual(plain(actual), plain(expected));

/**
 * Converts a value to plain JSON objects of this realm. Under Jest, the objects of a database
 * client have different prototypes from those of a test.
 */
function plain(value: unknown): unknown {
  if (value === undefined) return undefined;
  const text = JSON.stringify(value, function (this: Readonly<Record<string, unknown>>, name) {
    const held = this[name];
    return ArrayBuffer.isView(held)
      ? { bytes: Buffer.from(held.buffer, held.byteOffset, held.byteLength).toString('hex') }
      : held;
  });
  return JSON.parse(text);
}
