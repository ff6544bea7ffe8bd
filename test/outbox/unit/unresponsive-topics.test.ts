import { expect, test } from 'vitest';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { publisherWithTopicBackOff } from '../../../src/shared/outbox/publishing.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

/**
 * A relay publisher whose topic `silent` never responds. Records the time of each request to that
 * topic.
 */
function setUp() {
  const system = manualSystem();
  const asked: number[] = [];
  const answers: { silent: () => Promise<readonly string[]> } = {
    silent: () => new Promise(() => {}),
  };
  const publisher = publisherWithTopicBackOff(
    {
      async publish(topic) {
        if (topic !== 'silent') return ['m'];
        asked.push(system.clock.monotonicMs());
        return answers.silent();
      },
    },
    system,
  );
  const outcome = (topic: string) =>
    publisher.publish(topic, []).then(String, (error: Error) => error.message);
  const beganAtMs = system.clock.monotonicMs();
  return {
    system,
    answers,
    outcome,
    askedAfterS: () => asked.map((atMs) => Math.round(atMs - beganAtMs) / 1_000),
  };
}
const resting = 'topic silent is not responding; publishing is retried later';

test('an unresponsive topic times out after 20 s, and new requests fail fast after 2 s', async () => {
  const { system, outcome, askedAfterS } = setUp();
  const first = outcome('silent');
  await system.time.advance(1_999);
  void outcome('silent');
  await system.time.advance(1);
  expect([await outcome('silent'), await outcome('good')]).toEqual([resting, 'm']);
  await system.time.advance(18_000);
  expect(await first).toBe('topic silent gave no answer within 20000 ms');
  expect(askedAfterS()).toEqual([0, 1.999]);
});

test('an unresponsive topic is probed by one request at a time, with exponential back-off', async () => {
  const { system, answers, outcome, askedAfterS } = setUp();
  void outcome('silent');
  for (let second = 1; second <= 70; second++) {
    await system.time.advance(1_000);
    void outcome('silent');
    void outcome('silent');
  }
  // Each request times out after 20 s, and the back-off is then 1, 2 and 4 s. The requests at 1 s
  // are sent before the topic counts as unresponsive.
  expect(askedAfterS()).toEqual([0, 1, 1, 22, 44, 68]);
  answers.silent = async () => ['m'];
  await system.time.advance(60_000);
  expect([await outcome('silent'), await outcome('silent')]).toEqual(['m', 'm']);
});

test('an immediate error starts no back-off for the next message', async () => {
  const { answers, outcome, askedAfterS } = setUp();
  answers.silent = () => Promise.reject(new ToolkitError('SERVICE_UNAVAILABLE', 'down'));
  expect([await outcome('silent'), await outcome('silent')]).toEqual(['down', 'down']);
  expect(askedAfterS()).toEqual([0, 0]);
});
