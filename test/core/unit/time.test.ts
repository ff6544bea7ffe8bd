import { describe, expect, test } from 'vitest';
import { forEachConcurrently, withStoreTimeouts } from '../../../src/shared/core/time.ts';
import { manualSystem, settled } from '../../support/time/manual-system.ts';

const never = () => new Promise<never>(() => {});

describe('timed', () => {
  const store = () => {
    const system = manualSystem();
    const slow = {
      kept: 'value',
      count: async () => 1,
      silent: never,
      foreign: () => Object.fromEntries([['then', () => {}]]),
      get: never,
      async *each() {
        yield 1;
        await never();
      },
      beside: () => ({ put: never }),
    };
    return { system, store: withStoreTimeouts(slow, system.clock, 500) };
  };

  test('a call without a response times out, and the error names the method', async () => {
    const { system, store: asked } = store();
    await expect(settled(system, asked.silent())).rejects.toMatchObject({
      code: 'STORE_UNAVAILABLE',
      message: 'silent gave no answer within 500 ms',
    });
    expect(system.clock.monotonicMs()).toBeGreaterThanOrEqual(500);
  });

  test('a non-native promise also times out', async () => {
    const { system, store: asked } = store();
    const answer = Promise.resolve(asked.foreign());
    await expect(settled(system, answer)).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' });
  });

  test('a store may be a class with private fields, and frozen', async () => {
    class Kept {
      readonly #value = 7;
      get = async () => this.#value;
      async put() {
        return this.#value;
      }
      async look() {
        return this.#value;
      }
    }
    const asked = withStoreTimeouts(Object.freeze(new Kept()), manualSystem().clock, 500);
    expect([await asked.get(), await asked.put(), await asked.look()]).toEqual([7, 7, 7]);
  });

  test('properties and synchronous results pass through unchanged', async () => {
    const { store: asked } = store();
    expect([asked.kept, await asked.count(), Object.keys(asked.beside())]).toEqual([
      'value',
      1,
      ['put'],
    ]);
  });

  test('each item of an async iterator has its own timeout', async () => {
    const { system, store: asked } = store();
    const items = asked.each()[Symbol.asyncIterator]();
    expect(await items.next()).toEqual({ done: false, value: 1 });
    await expect(settled(system, items.next())).rejects.toMatchObject({
      code: 'STORE_UNAVAILABLE',
    });
  });

  test('get is exempt from the timeout', async () => {
    const { system, store: asked } = store();
    let isOver = false;
    void asked.get().then(() => {
      isOver = true;
    });
    await system.time.advance(60_000);
    expect(isOver).toBe(false);
  });
});

test('forEachConcurrently rethrows an error between items without an unhandled rejection', async () => {
  const unhandled: unknown[] = [];
  const note = (error: unknown) => void unhandled.push(error);
  process.on('unhandledRejection', note);
  const begun: number[] = [];
  async function* slowly() {
    for (const item of [1, 2, 3]) {
      await new Promise((resolve) => setImmediate(resolve));
      yield item;
    }
  }
  const failing = async (item: number) => {
    begun.push(item);
    throw new Error(`no answer for ${item}`);
  };
  await expect(forEachConcurrently(10, slowly(), failing, () => true)).rejects.toThrow(
    'no answer for 1',
  );
  await new Promise((resolve) => setImmediate(resolve));
  process.off('unhandledRejection', note);
  expect([begun, unhandled]).toEqual([[1], []]);
});
