import type { PayloadRef, PayloadStore } from '../../../src/shared/core/ports.ts';
import { payloadStoreContract } from '../../../src/testing/contracts/payload-store.ts';
import { memoryPayloadStore } from '../../../src/testing/memory-delays.ts';
import { type Broken, findsBrokenStores } from '../../support/fakes/broken-stores.ts';

/** A payload store that checks reads only with `fits`, instead of a full integrity check. */
const unchecked = (
  fits: (ref: PayloadRef, bytes: Uint8Array, put: PayloadRef) => boolean,
): Partial<PayloadStore> => {
  const payloads = new Map<string, readonly [PayloadRef, Uint8Array]>();
  return {
    put: async (ref, bytes) => void payloads.set(ref.id, [ref, Uint8Array.from(bytes)]),
    async get(ref) {
      const [put, bytes] = payloads.get(ref.id) ?? [];
      return put && bytes && fits(ref, bytes, put) ? Uint8Array.from(bytes) : undefined;
    },
    remove: async ({ id }) => void payloads.delete(id),
  };
};

/** Breaks a store so that `change` alters every payload that is read. */
const reading =
  (change: (bytes: Uint8Array) => Uint8Array) =>
  ({ get }: PayloadStore): Partial<PayloadStore> => ({
    async get(ref) {
      const bytes = await get(ref);
      return bytes && change(bytes);
    },
  });

const onlyDigest = () => unchecked((ref, _, put) => ref.sha256.toLowerCase() === put.sha256);
const onlyLength = () => unchecked((ref, bytes) => ref.bytes === bytes.length);
const onlyId = () => unchecked(() => true);
const mismatch = 'get checks both length and digest, and returns undefined for a reference with';

const broken: Broken<PayloadStore>[] = [
  [
    'a missing payload is returned as empty',
    'get returns undefined for a missing payload',
    ({ get }) => ({ get: async (ref) => (await get(ref)) ?? Buffer.alloc(0) }),
  ],
  ...[1, 999_999, 1_000_000, 1_000_001, 2_000_000, 4_000_001, 10_000_000].map(
    (length): Broken<PayloadStore> => [
      `the last of ${length} bytes is lost`,
      `${length} bytes come back as they were`,
      reading((bytes) => (bytes.length === length ? bytes.subarray(0, -1) : bytes)),
    ],
  ),
  [
    'an empty payload is returned as missing',
    '0 bytes come back as they were',
    ({ get }) => ({
      async get(ref) {
        const bytes = await get(ref);
        return bytes?.length ? bytes : undefined;
      },
    }),
  ],
  [
    'the whole underlying buffer of a view is stored',
    'put stores only the bytes of a view, not its whole underlying buffer',
    ({ put, ...store }) => {
      const whole = new Map<string, Uint8Array>();
      return {
        put: async (ref, bytes, keepMs) => {
          whole.set(ref.id, new Uint8Array(bytes.buffer));
          return put(ref, bytes, keepMs);
        },
        get: async (ref) => ((await store.get(ref)) ? whole.get(ref.id) : undefined),
      };
    },
  ],
  [
    'the caller’s own buffer is kept',
    'modifying a buffer after put or get does not change the stored payload',
    () => {
      const payloads = new Map<string, Uint8Array>();
      return {
        put: async ({ id }, bytes) => void payloads.set(id, bytes),
        get: async ({ id }) => payloads.get(id),
      };
    },
  ],
  [
    'a second put of an id is refused',
    'repeated and concurrent puts of the same payload leave the payload intact',
    ({ put }) => {
      const ids = new Set<string>();
      return {
        async put(ref, ...rest) {
          if (ids.has(ref.id)) throw new Error('the id is taken');
          ids.add(ref.id);
          return put(ref, ...rest);
        },
      };
    },
  ],
  [
    'a later put shortens the retention',
    'a second put with a shorter retention does not shorten the payload’s retention',
    ({ put, get }) => {
      const until = new Map<string, number>();
      return {
        async put(ref, bytes, keepMs) {
          until.set(ref.id, Date.now() + keepMs);
          return put(ref, bytes, keepMs);
        },
        get: async (ref) => (Date.now() < (until.get(ref.id) ?? 0) ? get(ref) : undefined),
      };
    },
  ],
  [
    'the length alone is compared',
    'get returns undefined for a reference with the same id and different bytes of the same length',
    onlyLength,
  ],
  ...['fewer bytes', 'one byte more', 'a megabyte more', 'no bytes'].map(
    (others): Broken<PayloadStore> => [
      `only the id is compared, so a reference with ${others} is accepted`,
      `get returns undefined for a reference with the same id and ${others}`,
      onlyId,
    ],
  ),
  ['a wrong digest is accepted', `${mismatch} another digest`, onlyLength],
  ...['a digest in upper case', 'one byte less', 'one byte more'].map(
    (wrong): Broken<PayloadStore> => [
      `a reference with ${wrong} is accepted`,
      `${mismatch} ${wrong}`,
      onlyDigest,
    ],
  ),
  [
    'a second put does not replace the payload',
    'a put of different bytes under the same id replaces the payload',
    ({ put }) => {
      const ids = new Set<string>();
      return {
        async put(ref, ...rest) {
          if (!ids.has(ref.id)) await put(ref, ...rest);
          ids.add(ref.id);
        },
      };
    },
  ],
  [
    'nothing is removed',
    'remove deletes only the payload with the given id',
    () => ({ remove: async () => {} }),
  ],
  [
    'removing a missing payload throws',
    'removing a payload twice succeeds, and the payload can be stored again',
    ({ get, remove }) => ({
      async remove(ref) {
        if (!(await get(ref))) throw new Error('not found');
        return remove(ref);
      },
    }),
  ],
];

findsBrokenStores(payloadStoreContract, memoryPayloadStore, broken);
