import { expect, test } from 'vitest';
import { createAnswers } from '../../../src/console/answers.ts';

/** A response cache on a manual clock, over a fake store whose reads are counted. */
function world(isFree = false) {
  const clock = { ms: 0, monotonicMs: () => clock.ms };
  const cost: number[] = [];
  const store = { isDown: false };
  const page = async (name: string) => {
    if (store.isDown) throw new Error('away');
    return { reads: 7, nowMs: clock.ms, lacksIndex: false, name };
  };
  const answers = createAnswers(
    async () => ({ reports: { page }, reads: 2, nowMs: clock.ms, lacksIndex: false }),
    clock,
    isFree,
  );
  /**
   * Creates a reader, as the console does for each HTTP request, and records its reads in `cost`.
   */
  const reader = () => answers.reader(({ reads }) => cost.push(reads));
  return { answers, clock, cost, ask: (name: string) => reader()('page', name), store };
}

test('an identical query within 5 s is served from the cache without reads', async () => {
  const { clock, cost, ask } = world();
  await Promise.all([ask('a'), ask('a')]);
  clock.ms = 4_999;
  expect((await ask('a')).nowMs).toBe(0);
  await ask('b');
  clock.ms = 5_000;
  expect((await ask('a')).nowMs).toBe(5_000);
  // The list of registered services, which costs 2 reads, is cached too.
  expect(cost.toSorted()).toEqual([0, 0, 0, 2, 2, 7, 7, 7]);
});

test('the cache is cleared after an action, and again 500 ms later', async () => {
  const { answers, clock, ask } = world();
  await ask('a');
  clock.ms = 100;
  answers.forget();
  expect((await ask('a')).nowMs).toBe(100);
  clock.ms = 600;
  expect((await ask('a')).nowMs).toBe(600);
});

test('errors are not cached', async () => {
  const { ask, store } = world();
  store.isDown = true;
  await expect(ask('a')).rejects.toThrow('away');
  store.isDown = false;
  expect((await ask('a')).name).toBe('a');
});

test('responses are not cached on an emulator', async () => {
  const { clock, ask } = world(true);
  await ask('a');
  clock.ms = 1;
  expect((await ask('a')).nowMs).toBe(1);
});
