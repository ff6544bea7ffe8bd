import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { seededRandom } from '../../../src/emulator/core/faults.ts';
import { searchSize, seed } from '../../support/runner/seed.ts';
import { delayStacks, hour } from '../support/emulator-delay-layer.ts';

const { time, open } = await delayStacks();

const batch = searchSize({ usual: 20, search: 50 });
const cancels = searchSize({ usual: batch, search: 1_000 });
const newTimes = searchSize({ usual: batch, search: 200 });
/**
 * The messages' delay. It is shorter than a call's timeout, because advancing the clock to the due
 * time also affects the racing calls.
 */
const dueMs = 500;
/**
 * The most event-loop turns that a racing call waits before it starts. Publishing a due message
 * takes about this many.
 */
const turns = 300;

/**
 * Races `call` against the publishing of each due message. Returns the result of each call and the
 * messages that arrived. In each batch, one call is made before the publish and one after it, so
 * that both outcomes occur however the races end.
 */
async function raced<Answer>(
  batches: number,
  call: (id: string, delays: Delays) => Promise<Answer>,
) {
  const { delays, pass, came, quiet } = await open();
  const random = seededRandom(seed);
  const answers = new Map<string, Answer>();
  const late = async (id: string) => {
    for (let turn = Math.floor(random() * turns); turn > 0; turn--) await setImmediate();
    answers.set(id, await call(id, delays));
  };
  for (let index = 0; index < batches; index++) {
    const ids = Array.from({ length: batch }, (_, message) => `${index}/${message}`);
    await Promise.all(
      ids.map((id) => delays.schedule({ data: Buffer.from(id), key: id }, { id, inMs: dueMs })),
    );
    const [before = '', after = '', ...racing] = ids;
    answers.set(before, await call(before, delays));
    await Promise.all([time.advance(dueMs), ...racing.map(late)]);
    await quiet();
    answers.set(after, await call(after, delays));
  }
  const inTime = (await came()).map(({ data }) => data.toString());
  await pass(2 * hour);
  return { answers, inTime, all: (await came()).map(({ data }) => data.toString()), delays };
}

type Delays = Awaited<ReturnType<typeof open>>['delays'];

test(`of ${cancels} cancels that race a release, exactly those reported as tooLate are delivered`, async () => {
  const { answers, all } = await raced(cancels / batch, (id, delays) => delays.cancel(id));
  const tooLate = [...answers].flatMap(([id, { outcome }]) => (outcome === 'tooLate' ? [id] : []));
  expect(answers.size).toBe(cancels);
  expect(all.toSorted()).toEqual(tooLate.toSorted());
  expect(tooLate.length).toBeGreaterThanOrEqual(cancels / batch);
  expect(tooLate.length).toBeLessThanOrEqual(cancels - cancels / batch);
});

test(`of ${newTimes} reschedules that race a release, only those reported as tooLate keep their time`, async () => {
  const { answers, inTime, all } = await raced(newTimes / batch, (id, delays) =>
    delays.reschedule(id, time.nowMs() + hour),
  );
  const tooLate = [...answers].flatMap(([id, { outcome }]) => (outcome === 'tooLate' ? [id] : []));
  expect(inTime.toSorted()).toEqual(tooLate.toSorted());
  expect(all.toSorted()).toEqual([...answers.keys()].toSorted());
  expect(tooLate.length).toBeGreaterThanOrEqual(newTimes / batch);
  expect(tooLate.length).toBeLessThanOrEqual(newTimes - newTimes / batch);
});
