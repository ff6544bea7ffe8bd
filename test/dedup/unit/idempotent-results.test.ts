import { runInNewContext } from 'node:vm';
import { describe, expect, test } from 'vitest';
import { idempotentWorkers, working } from '../support/memory-idempotent-workers.ts';

describe('the result of the first run', () => {
  const table = [
    { a: [1, null, { b: 'x' }] },
    [],
    'text',
    '',
    0,
    1.5,
    true,
    false,
    null,
    undefined,
  ];
  test.each(table.map((result) => [JSON.stringify(result) ?? 'undefined', result] as const))(
    '%s is returned again to a repeated call',
    async (_, result) => {
      const { worker } = idempotentWorkers();
      const work = working(result);
      expect(await worker()('k', work)).toEqual(result);
      expect(await worker()('k', work)).toEqual(result);
      expect(work.runs).toBe(1);
    },
  );

  test('a repeated call gets the result after a JSON round trip', async () => {
    const { worker } = idempotentWorkers();
    const work = working({ at: new Date(0), none: undefined, odd: Number.NaN });
    await worker()('k', work);
    expect(await worker()('k', work)).toStrictEqual({ at: '1970-01-01T00:00:00.000Z', odd: null });
  });

  test('a repeated call gets bigints and large numbers with their types', async () => {
    const { worker } = idempotentWorkers();
    const result = { small: 7n, id: -40817810099910005n, large: [2 ** 60, 1e100], text: '7e0,' };
    await worker()('k', working(result));
    expect(await worker()('k', working())).toStrictEqual(result);
  });

  const circle: { self?: unknown } = {};
  circle.self = circle;
  test.each<[string, unknown, string]>([
    ['a circular object', circle, 'form'],
    ['a function', () => 1, 'form'],
    ['a symbol', Symbol('x'), 'form'],
    ['a nested error', { failed: new RangeError('x') }, 'form'],
    ['a map', new Map([['a', 1]]), 'form'],
    ['a set', new Set([1]), 'form'],
    ['a fetch Response', new Response('paid'), 'form'],
    ['a nested byte array', { pdf: Uint8Array.of(1) }, 'form'],
    ['an error of another realm', runInNewContext('new Error("declined")'), 'form'],
    ['a text of 1 byte over the limit', 'x'.repeat(97), 'size'],
    ['a text of two-byte letters over the limit', 'é'.repeat(49), 'size'],
  ])('%s is returned but not stored; a repeated call throws', async (_, result, reason) => {
    const { worker, warnings } = idempotentWorkers({ options: { maxResultBytes: 100 } });
    const work = working(result);
    expect(await worker()('k', work)).toBe(result);
    expect(warnings).toEqual([[{ key: 'k', reason, limitBytes: 100 }, 'result not kept']]);
    await expect(worker()('k', work)).rejects.toMatchObject({ code: 'RESULT_NOT_KEPT' });
    expect(work.runs).toBe(1);
  });

  test('a returned Error is not replayed as `{}`', async () => {
    const { worker } = idempotentWorkers();
    expect(await worker()('k', async () => new Error('declined'))).toEqual(new Error('declined'));
    await expect(worker()('k', working())).rejects.toMatchObject({ code: 'RESULT_NOT_KEPT' });
  });

  test('a text just within the limit is kept', async () => {
    const { worker, warnings } = idempotentWorkers({ options: { maxResultBytes: 100 } });
    await worker()('k', working('x'.repeat(96)));
    expect(await worker()('k', working())).toBe('x'.repeat(96));
    expect(warnings).toEqual([]);
  });
});

test('each outcome is counted', async () => {
  const { metered, counted } = idempotentWorkers();
  const idempotent = metered();
  await idempotent('a', working(1));
  await idempotent('a', working(1));
  await idempotent('a', working(1), 'other').catch(() => {});
  await idempotent('b', working(new Error('boom'))).catch(() => {});
  await idempotent('c', working(new Map()));
  expect(counted()).toEqual([
    'ptk.dedup.handled processed',
    'ptk.dedup.duplicates redelivery',
    'ptk.dedup.conflicts',
    'ptk.dedup.handled failed',
    'ptk.dedup.results_dropped form',
    'ptk.dedup.handled processed',
  ]);
});

test('the callback may overwrite context.signal, as in 0.1.0', async () => {
  const own = new AbortController().signal;
  const isOwn = await idempotentWorkers().worker()(
    'k',
    async (context) => Object.assign(context, { signal: own }).signal === own,
  );
  expect(isOwn).toBe(true);
});
