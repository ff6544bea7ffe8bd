import { expect, test } from 'vitest';
import { isBetweenStreams } from '../../../src/shared/backends/google/pubsub-internals.ts';
import { closeClient } from '../../../src/shared/backends/transports/pull-client.ts';
import { calmBroker, calmCalls } from '../../../tools/simulate/engine/environment.ts';
import { choicesOf } from '../../../tools/simulate/engine/fault-plan.ts';
import { createMachine } from '../../../tools/simulate/engine/machine.ts';
import { virtualTime } from '../../../tools/simulate/engine/virtual-time.ts';
import { createBroker } from '../../../tools/simulate/fakes/pubsub.ts';
import { pubsubClient } from '../../../tools/simulate/fakes/pubsub-pull.ts';
import { currentLibrary } from '../../../tools/simulate/toolkit/library.ts';

const hour = 3_600_000;
const log = { debug() {}, info() {}, warn() {}, error() {} };

/** A client with a window of two, and a backlog of ten messages. Each stream lasts 60 s. */
function pulling(version: 'newest' | 'oldest') {
  const time = virtualTime(0);
  const dice = choicesOf(1, 'client');
  const calm = { time, dice, isDown: () => false, tell() {} };
  const broker = createBroker({ ...calm, trouble: () => calmBroker, onAck() {} });
  const machine = createMachine({
    ...calm,
    name: 'A1',
    library: currentLibrary,
    skewMs: 0,
    trouble: () => calmCalls,
    diceOf: () => ({ ...dice, isBelow: () => version === 'newest', below: () => 0 }),
  });
  const names = { topic: 'orders', name: 'worker' };
  broker.subscribe({ ...names, isPush: false, ackDeadlineMs: 10_000, hasFlowControl: true });
  const messages = Array.from({ length: 10 }, () => ({ data: Buffer.from('a'), attributes: {} }));
  void broker.publisher.publish('orders', messages);
  const client = pubsubClient({ broker, machine, flowControl: 100, reasonFor: () => undefined });
  const subscription = client('worker');
  subscription.setOptions({
    flowControl: { maxMessages: 2 },
    maxExtensionTime: { milliseconds: Number.POSITIVE_INFINITY },
  });
  const received: { ackWithResponse(): Promise<unknown> }[] = [];
  subscription.on('message', (message: (typeof received)[number]) => received.push(message));
  return {
    time,
    subscription,
    received,
    ends: () => broker.deliveries.map(({ end }) => end?.kind),
    closeWithin: (busyMs: number) => closeClient(subscription, machine.system.clock, log, busyMs),
  };
}

test('when a stream ends, the oldest client reports it and takes a further window', async () => {
  const { time, subscription, received } = pulling('oldest');
  const reports: boolean[] = [];
  subscription.on('debug', () => reports.push(isBetweenStreams(subscription)));
  await time.runUntil(61_000);
  expect(reports).toEqual([true]);
  expect(isBetweenStreams(subscription)).toBe(false);
  expect(received).toHaveLength(4);
});

test('the newest client reads a further window only after acks, and lets it expire until then', async () => {
  const { time, received, ends } = pulling('newest');
  await time.runUntil(71_000);
  expect(received).toHaveLength(2);
  expect(ends().slice(0, 4)).toEqual([undefined, undefined, 'expiry', 'expiry']);
  void received[0]?.ackWithResponse();
  await time.runUntil(72_000);
  expect(received).toHaveLength(3);
});

test('a client that is closed at the end of its stream opens no other, and extends and acks', async () => {
  const { time, subscription, received, ends, closeWithin } = pulling('newest');
  let isClosed = false;
  subscription.on('debug', () => closeWithin(3 * hour));
  subscription.on('close', () => (isClosed = true));
  await time.runUntil(2 * hour);
  expect(isClosed).toBe(false);
  for (const message of received) void message.ackWithResponse();
  await time.runUntil(2 * hour + 1_000);
  expect(ends()).toEqual(['ack', 'ack']);
  expect(isClosed).toBe(true);
});

test.for([
  ['after its timeout', 5_000],
  ['at once if its timeout is too long for a timer', Number.POSITIVE_INFINITY],
] as const)('a closing client nacks its deliveries %s', async ([, busyMs]) => {
  const { time, ends, closeWithin } = pulling('newest');
  await time.runUntil(1_000);
  closeWithin(busyMs);
  await time.runUntil(8_000);
  expect(ends()).toEqual(['nack', 'nack']);
});
