import { describe, expect, test } from 'vitest';
import type { PayloadStore } from '../../../src/entry/index.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { memoryPayloadStore } from '../../../src/testing/memory-delays.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';

const context = { signal: new AbortController().signal };
const attributes = { 'ptk-key': 'k', 'ptk-delay-ms': '5000' };

/** The delay layer with a payload store whose listed methods never respond. */
function setUp(...calls: (keyof PayloadStore)[]) {
  const store = memoryPayloadStore();
  const silent = new Set(calls);
  const unless = <T>(call: keyof PayloadStore, answer: () => Promise<T>): Promise<T> =>
    silent.has(call) ? new Promise(() => {}) : answer();
  const payloads: PayloadStore = {
    put: (...given) => unless('put', () => store.put(...given)),
    get: (ref) => unless('get', () => store.get(ref)),
    remove: (ref) => unless('remove', () => store.remove(ref)),
  };
  return { ...setUpDelay({ payloads }, { payloads }, { payloads }), silent };
}
type World = ReturnType<typeof setUp>;

const deliver = ({ delay }: World, data: Buffer) =>
  delay(testMessage({ data, attributes }), context);
const call = ({ delays }: World, data: Buffer) =>
  delays.schedule({ data, key: 'k' }, { id: 'order 7', inMs: 5_000 });
const dispatch = ({ dispatched, task }: World) => dispatched(task(0) ?? expect.fail());

/** Expects `work` to settle after exactly `ms`, and returns its result or error. */
async function endAfter({ system }: World, ms: number, work: Promise<unknown>) {
  let end: unknown;
  work.then(
    (value) => {
      end = value;
    },
    (error: unknown) => {
      end = error;
    },
  );
  await system.time.advance(ms - 1);
  expect(end).toBeUndefined();
  await system.time.advance(1);
  return end;
}

describe('a payload store that does not respond', () => {
  const unavailable = (what: string, ms: number) => ({
    code: 'STORE_UNAVAILABLE',
    message: `the ${what} of a payload gave no answer within ${ms} ms`,
  });

  // The stored payload is 96 bytes larger than the data. The timeout grows by 10 s for each 4 MB.
  test.each([
    [100_000, 10_000],
    [3_999_904, 10_000],
    [3_999_905, 20_000],
    [9_999_000, 30_000],
  ])('causes a message of %i bytes to be nacked after %i ms', async (bytes, ms) => {
    const world = setUp('put');
    expect(await endAfter(world, ms, deliver(world, Buffer.alloc(bytes)))).toEqual({
      kind: 'nack',
      reason: 'storeUnavailable',
    });
  });

  test('fails a schedule call after 10 s', async () => {
    const world = setUp('put');
    expect(await endAfter(world, 10_000, call(world, Buffer.alloc(100_000)))).toMatchObject(
      unavailable('put', 10_000),
    );
  });

  test.each([
    ['a task alone', deliver],
    ['the ledger', call],
  ])('fails the release of a message scheduled with %s after 10 s', async (_, schedule) => {
    const world = setUp('get');
    await schedule(world, Buffer.alloc(100_000));
    expect(await endAfter(world, 10_000, dispatch(world))).toMatchObject(
      unavailable('get', 10_000),
    );
    world.silent.clear();
    expect(await dispatch(world)).toMatchObject({ kind: 'published' });
  });

  test.each([
    ['a task alone', deliver],
    ['the ledger', call],
  ])('to a delete still lets a release from %s succeed after 10 s', async (_, schedule) => {
    const world = setUp('remove');
    await schedule(world, Buffer.alloc(100_000));
    expect(await endAfter(world, 10_000, dispatch(world))).toMatchObject({ kind: 'published' });
  });
});
