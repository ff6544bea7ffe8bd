import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { seededRandom } from '../../../src/emulator/core/faults.ts';
import type { Handler } from '../../../src/shared/core/delivery.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { recordingPublisher } from '../../support/fakes/recording-publisher.ts';
import { searchSize, seed } from '../../support/runner/seed.ts';
import { upTo } from '../../support/setups/emulator-sequencing.ts';
import { fifoTopics } from '../support/emulator-fifo-topics.ts';

const databases = await firestoreDatabases();
const setUp = fifoTopics(databases);
const messages = searchSize({ usual: 110, search: 500 });
/**
 * The most event-loop turns that a handler takes. It exceeds the duration of a store call, so that
 * two runs could overlap.
 */
const turns = 40;

/** Shuffles the items deterministically for a given seed. */
function shuffled<T>(items: readonly T[], random: () => number): T[] {
  const order = new Map(items.map((item) => [item, random()]));
  return items.toSorted((a, b) => (order.get(a) ?? 0) - (order.get(b) ?? 0));
}

test(`two processes handle ${messages} shuffled messages of 3 streams once and in order, despite duplicates`, async () => {
  const world = await setUp();
  const { sequencer, draft, publisher, topic, seqs, until, untilAcked, parked } = world;
  const random = seededRandom(seed);
  const third = Math.ceil(messages / 3);
  const lasts = { a: third, b: third, c: messages - 2 * third };
  const recorded = recordingPublisher();
  const { publish } = sequencer({ publisher: recorded });
  const streams = Object.entries(lasts);
  await Promise.all(
    streams.flatMap(([stream, last]) =>
      upTo(last).map((n) => publish(draft(`${stream}${n}`, { stream }))),
    ),
  );
  const numbered = recorded.published.map(({ message }) => message);
  const copies = numbered.filter((_, index) => index % 10 === 0).map((message) => ({ ...message }));

  const inFlight = new Map<string, number>();
  let mostInFlight = 0;
  const handle: Handler = async ({ attributes }) => {
    const stream = attributes['ptk-stream'] ?? '';
    const now = (inFlight.get(stream) ?? 0) + 1;
    inFlight.set(stream, now);
    mostInFlight = Math.max(mostInFlight, now);
    for (let turn = Math.floor(random() * turns); turn > 0; turn--) await setImmediate();
    inFlight.set(stream, now - 1);
  };
  const subscription = await world.subscribe();
  const consumers = [1, 2].map(() => world.consumer({ subscription, handle }));
  // Waits for five pull streams per process. Otherwise the first process may receive nearly all
  // messages before the second connects.
  await until(() => expect(databases.emulator.pubsub.openStreams()).toHaveLength(10));
  const all = shuffled([...numbered, ...copies], random);
  for (let from = 0; from < all.length; from += 10)
    await publisher.publish(topic, all.slice(from, from + 10));

  await until(() => expect(world.runs).toHaveLength(messages));
  await untilAcked();
  // One process may have stored a duplicate while the other handled the message. `sweep` removes
  // such duplicates without calling the handler.
  for (const [stream] of streams)
    expect(await consumers[0]?.sweep(stream)).toMatchObject({ run: 0 });
  for (const [stream, last] of streams) expect(seqs(stream)).toEqual(upTo(last));
  expect([mostInFlight, all.length, await parked()]).toEqual([1, messages + messages / 10, []]);
  // Checks that each process received messages, not that each handled some: the process that holds
  // a stream's lease keeps it, and so may have handled every message.
  expect(Math.min(...world.received)).toBeGreaterThan(0);
  expect(world.deadLetters.kept).toEqual([]);
});
