import assert from 'node:assert/strict';
import type { PayloadStore } from '../../shared/core/ports.ts';
import { system } from '../../shared/core/time.ts';
import { payloadRef } from '../../shared/delay/payloads.ts';
import { type ContractHooks, downTests, type OpenStore } from './contract.ts';

const keepMs = 60_000;

/**
 * Registers a test for each guarantee of `PayloadStore`. The ids are new in each run, so the store
 * may hold other payloads.
 * @param openDown returns a store whose database is unreachable; if omitted, outages are not tested
 * @example
 * payloadStoreContract({ test }, () => bucketPayloadStore(bucket));
 */
export function payloadStoreContract(
  hooks: ContractHooks,
  open: OpenStore<PayloadStore>,
  openDown?: OpenStore<PayloadStore>,
): void {
  const { test } = hooks;
  const newId = () => `contract-${system.randomId()}`;
  /** A store that holds these bytes. */
  const holding = async (bytes: Uint8Array) => {
    const [store, ref] = [await open(), payloadRef(newId(), bytes)];
    await store.put(ref, bytes, keepMs);
    return { store, ref };
  };

  test('get returns undefined for a missing payload', async () => {
    const store = await open();
    assertNone(await store.get(payloadRef(newId(), payloadOf(10))));
  });

  // Sizes around chunk boundaries, where a store that splits large payloads might lose a byte.
  for (const length of [0, 1, 999_999, 1_000_000, 1_000_001, 2_000_000, 4_000_001, 10_000_000]) {
    test(`${length} bytes come back as they were`, async () => {
      const bytes = payloadOf(length);
      const { store, ref } = await holding(bytes);
      assertBytes(await store.get(ref), bytes);
    });
  }

  test('put stores only the bytes of a view, not its whole underlying buffer', async () => {
    const part = new Uint8Array(payloadOf(100).buffer, 3, 20);
    const { store, ref } = await holding(part);
    assertBytes(await store.get(ref), part);
  });

  test('modifying a buffer after put or get does not change the stored payload', async () => {
    const bytes = payloadOf(10);
    const { store, ref } = await holding(bytes);
    bytes.fill(0);
    (await store.get(ref))?.fill(0);
    assertBytes(await store.get(ref), payloadOf(10));
  });

  test('repeated and concurrent puts of the same payload leave the payload intact', async () => {
    const bytes = payloadOf(2_000_001);
    const { store, ref } = await holding(bytes);
    await Promise.all([1, 2, 3].map(() => store.put(ref, bytes, keepMs)));
    assertBytes(await store.get(ref), bytes);
  });

  test('a second put with a shorter retention does not shorten the payload’s retention', async () => {
    const bytes = payloadOf(10);
    const { store, ref } = await holding(bytes);
    await store.put(ref, bytes, 1);
    const { nowMs } = system.clock;
    for (const overAtMs = nowMs() + 2; nowMs() < overAtMs;) await store.get(ref);
    assertBytes(await store.get(ref), bytes);
  });

  for (const [others, length, seed] of [
    ['different bytes of the same length', 1_000_001, 2],
    ['fewer bytes', 1_000_000, 1],
    ['one byte more', 1_000_002, 1],
    ['a megabyte more', 2_000_001, 1],
    ['no bytes', 0, 1],
  ] as const) {
    test(`get returns undefined for a reference with the same id and ${others}`, async () => {
      const { store, ref } = await holding(payloadOf(1_000_001));
      assertNone(await store.get(payloadRef(ref.id, payloadOf(length, seed))));
      assertBytes(await store.get(ref), payloadOf(1_000_001));
    });
  }

  for (const [wrong, told] of [
    ['another digest', { sha256: '0'.repeat(64) }],
    ['a digest in upper case', { sha256: payloadRef('', payloadOf(10)).sha256.toUpperCase() }],
    ['one byte less', { bytes: 9 }],
    ['one byte more', { bytes: 11 }],
  ] as const) {
    test(`get checks both length and digest, and returns undefined for a reference with ${wrong}`, async () => {
      const { store, ref } = await holding(payloadOf(10));
      assertNone(await store.get({ ...ref, ...told }));
    });
  }

  test('a put of different bytes under the same id replaces the payload', async () => {
    const { store, ref } = await holding(payloadOf(2_000_001));
    const others = payloadOf(1_000_001, 2);
    await store.put(payloadRef(ref.id, others), others, keepMs);
    assertNone(await store.get(ref));
    assertBytes(await store.get(payloadRef(ref.id, others)), others);
  });

  test('remove deletes only the payload with the given id', async () => {
    const bytes = payloadOf(1_000_001);
    const { store, ref } = await holding(bytes);
    const other = payloadRef(`${ref.id}c`, bytes);
    await store.put(other, bytes, keepMs);
    await store.remove(ref);
    assertNone(await store.get(ref));
    assertBytes(await store.get(other), bytes);
  });

  test('removing a payload twice succeeds, and the payload can be stored again', async () => {
    const bytes = payloadOf(10);
    const { store, ref } = await holding(bytes);
    await store.remove(ref);
    await store.remove(ref);
    await store.put(ref, bytes, keepMs);
    assertBytes(await store.get(ref), bytes);
  });

  const ref = payloadRef(newId(), payloadOf(10));
  downTests(hooks, openDown, {
    put: (store) => store.put(ref, payloadOf(10), keepMs),
    get: (store) => store.get(ref),
    remove: (store) => store.remove(ref),
  });
}

/** This assertion and the next print no diff, because a diff could be megabytes long. */
const assertNone = (actual: Uint8Array | undefined): void =>
  assert.ok(actual === undefined, 'bytes come that are not those of the reference');

function assertBytes(actual: Uint8Array | undefined, expected: Uint8Array): void {
  assert.ok(actual, 'what was put is not there');
  assert.equal(actual.length, expected.length);
  assert.ok(Buffer.from(expected).equals(actual), 'other bytes come back than were put');
}

/** Pseudo-random bytes with a period far above a megabyte, so that no two chunks are equal. */
export function payloadOf(length: number, seed = 1): Buffer {
  const bytes = Buffer.alloc(length);
  let state = seed;
  for (let at = 0; at < length; at++) {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    bytes[at] = state >>> 24;
  }
  return bytes;
}
