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

  test('what was never put is not there', async () => {
    const store = await open();
    assertNone(await store.get(payloadRef(newId(), payloadOf(10))));
  });

  // A store may divide what is large, and lose a byte at a seam.
  for (const length of [0, 1, 999_999, 1_000_000, 1_000_001, 2_000_000, 4_000_001, 10_000_000]) {
    test(`${length} bytes come back as they were`, async () => {
      const bytes = payloadOf(length);
      const { store, ref } = await holding(bytes);
      assertBytes(await store.get(ref), bytes);
    });
  }

  test('a part of a larger buffer is stored, and nothing around it', async () => {
    const part = new Uint8Array(payloadOf(100).buffer, 3, 20);
    const { store, ref } = await holding(part);
    assertBytes(await store.get(ref), part);
  });

  test('what is changed after a put, or after a get, is not changed in the store', async () => {
    const bytes = payloadOf(10);
    const { store, ref } = await holding(bytes);
    bytes.fill(0);
    (await store.get(ref))?.fill(0);
    assertBytes(await store.get(ref), payloadOf(10));
  });

  test('the same bytes are put again without harm, also at once', async () => {
    const bytes = payloadOf(2_000_001);
    const { store, ref } = await holding(bytes);
    await Promise.all([1, 2, 3].map(() => store.put(ref, bytes, keepMs)));
    assertBytes(await store.get(ref), bytes);
  });

  test('a put that is to keep the bytes for less time than one before takes none of that', async () => {
    const bytes = payloadOf(10);
    const { store, ref } = await holding(bytes);
    await store.put(ref, bytes, 1);
    const { nowMs } = system.clock;
    for (const overAtMs = nowMs() + 2; nowMs() < overAtMs; ) await store.get(ref);
    assertBytes(await store.get(ref), bytes);
  });

  for (const [others, length, seed] of [
    ['as many other bytes', 1_000_001, 2],
    ['fewer bytes', 1_000_000, 1],
    ['one byte more', 1_000_002, 1],
    ['a megabyte more', 2_000_001, 1],
    ['no bytes', 0, 1],
  ] as const) {
    test(`a reference that tells ${others} under the id gets none`, async () => {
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
    test(`length and digest must both fit: a reference with ${wrong} gets none`, async () => {
      const { store, ref } = await holding(payloadOf(10));
      assertNone(await store.get({ ...ref, ...told }));
    });
  }

  test('other bytes under an id take the place of those that were there', async () => {
    const { store, ref } = await holding(payloadOf(2_000_001));
    const others = payloadOf(1_000_001, 2);
    await store.put(payloadRef(ref.id, others), others, keepMs);
    assertNone(await store.get(ref));
    assertBytes(await store.get(payloadRef(ref.id, others)), others);
  });

  test('what is removed is there no more, and that of other ids is', async () => {
    const bytes = payloadOf(1_000_001);
    const { store, ref } = await holding(bytes);
    const other = payloadRef(`${ref.id}c`, bytes);
    await store.put(other, bytes, keepMs);
    await store.remove(ref);
    assertNone(await store.get(ref));
    assertBytes(await store.get(other), bytes);
  });

  test('what is not there is removed without harm, and may be put again', async () => {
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

/** No difference is shown, here and below: it may be of megabytes. */
const assertNone = (actual: Uint8Array | undefined): void =>
  assert.ok(actual === undefined, 'bytes come that are not those of the reference');

function assertBytes(actual: Uint8Array | undefined, expected: Uint8Array): void {
  assert.ok(actual, 'what was put is not there');
  assert.equal(actual.length, expected.length);
  assert.ok(Buffer.from(expected).equals(actual), 'other bytes come back than were put');
}

/** Bytes that repeat nowhere near a megabyte, so that no two parts are alike. */
export function payloadOf(length: number, seed = 1): Buffer {
  const bytes = Buffer.alloc(length);
  let state = seed;
  for (let at = 0; at < length; at++) {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    bytes[at] = state >>> 24;
  }
  return bytes;
}
