import { expect, test } from 'vitest';
import { createReadiness } from '../../../src/runtime/context/readiness.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

/** Creates a readiness check with a manual clock, and a store that responds with `answer`. */
function setUp(answer: () => Promise<unknown>) {
  const { time } = manualSystem();
  let asked = 0;
  const reasons: unknown[] = [];
  const log = { ...silentLog, warn: (fields: object) => void reasons.push(fields) };
  const ask = () => {
    asked += 1;
    return answer();
  };
  return { isReady: createReadiness([ask], time, log), time, reasons, asked: () => asked };
}

test('the store is asked once in 5 s, however many probes there are', async () => {
  const { isReady, time, asked } = setUp(async () => undefined);
  expect(await Promise.all(Array.from({ length: 1_000 }, isReady))).toEqual(
    Array(1_000).fill(true),
  );
  await time.advance(4_999);
  await isReady();
  expect(asked()).toBe(1);
  await time.advance(1);
  await isReady();
  expect(asked()).toBe(2);
});

test('a store that gives no answer is not ready after 2 s, and ready again once it answers', async () => {
  let answer = (): Promise<unknown> => new Promise(() => {});
  const { isReady, time, reasons } = setUp(() => answer());
  const first = isReady();
  await time.advance(2_000);
  expect(await first).toBe(false);
  expect(reasons).toEqual([{ reason: 'a store gave no answer within 2000 ms' }]);
  answer = async () => undefined;
  await time.advance(3_000);
  expect(await isReady()).toBe(true);
});

test('a store that refuses is not ready, and the log says why', async () => {
  const { isReady, reasons } = setUp(() => Promise.reject(new Error('no permission')));
  expect(await isReady()).toBe(false);
  expect(reasons).toEqual([{ reason: 'no permission' }]);
});

test('a service without a store is ready', async () => {
  expect(await createReadiness([], manualSystem().time, silentLog)()).toBe(true);
});
