import { expect, onTestFinished, test, vi } from 'vitest';
import { createFaults } from '../../../../src/emulator/core/faults.ts';
import { noJournal } from '../../../../src/emulator/core/journal.ts';
import {
  backgroundTimers,
  manualTime,
  realTime,
  type Time,
} from '../../../../src/emulator/core/time.ts';
import { listen } from '../../../../src/emulator/listen.ts';
import { createPubsubEmulator } from '../../../../src/emulator/pubsub/service.ts';
import { longestAckSeconds, rawPubsub, textsOf, worker } from '../../support/pubsub-raw.ts';

/** An emulator whose background timers follow `clock`, with one open stream that has a message. */
async function withStream(time: Time) {
  const clock = manualTime();
  const after = vi.spyOn(backgroundTimers, 'after').mockImplementation(clock.after);
  const emulator = createPubsubEmulator({ time, faults: createFaults(), journal: noJournal });
  const server = await listen(emulator.register, 0);
  const raw = rawPubsub({ name: 'embedded', address: server.address }, 'shop');
  onTestFinished(async () => {
    after.mockRestore();
    raw.close();
    emulator.close();
    time.close();
    await server.close();
  });
  const { topic, subscription } = await worker(raw);
  const open = () =>
    raw.stream(subscription, {
      streamAckDeadlineSeconds: longestAckSeconds,
      maxOutstandingMessages: '2',
    });
  const stream = open();
  await raw.publish(topic, ['a']);
  await stream.count(1);
  return { clock, after, emulator, raw, topic, subscription, stream, open };
}

test('conformance 25: a stream ends after 60 to 90 s, and the next one gets a whole window', async () => {
  const { clock, emulator, raw, topic, subscription, stream, open } = await withStream(realTime());
  await clock.advance(59_999);
  expect(emulator.openStreams()).toEqual([subscription]);
  await raw.publish(topic, ['b', 'c', 'd']);
  await stream.count(2);
  await clock.advance(30_001);
  expect(emulator.openStreams()).toEqual([]);
  expect(await stream.ended).toBe('UNAVAILABLE');
  expect(textsOf(stream.received)).toEqual(['a', 'b']);
  expect(textsOf(await open().count(2))).toEqual(['c', 'd']);
});

test('a stream that is about to end takes no message that its status could overtake', async () => {
  const { clock, after, raw, topic, subscription, stream } = await withStream(realTime());
  await clock.advance(after.mock.calls[0]?.[0] ?? 0);
  await raw.publish(topic, ['b']);
  expect(textsOf(await raw.pull(subscription))).toEqual(['b']);
  await clock.advance(100);
  expect(await stream.ended).toBe('UNAVAILABLE');
  expect(textsOf(stream.received)).toEqual(['a']);
});

test('a cancelled stream leaves no timer', async () => {
  const { clock, after, emulator, stream } = await withStream(realTime());
  stream.cancel();
  await expect.poll(emulator.openStreams).toEqual([]);
  await clock.advance(90_000);
  // The first timer would have set a second one.
  expect(after).toHaveBeenCalledOnce();
});

test('under manual time a stream stays open', async () => {
  const time = manualTime();
  const { clock, emulator, subscription } = await withStream(time);
  await Promise.all([time.advance(120_000), clock.advance(120_000)]);
  expect(emulator.openStreams()).toEqual([subscription]);
});

test('a background timer does not keep the process alive', () => {
  const timers = () => process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout');
  const before = timers();
  onTestFinished(backgroundTimers.after(60_000, () => {}));
  expect(timers()).toEqual(before);
});
