import { PubSub } from '@google-cloud/pubsub';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { manualTime } from '../../../../src/emulator/core/time.ts';
import { createDedup } from '../../../../src/low-level/dedup.ts';
import { startPull } from '../../../../src/low-level/pull.ts';
import { ack } from '../../../../src/shared/core/delivery.ts';
import type { RecordStore } from '../../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../../src/shared/dedup/decide.ts';
import { keptDeadLetters, silentLog } from '../../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../../src/testing/memory.ts';
import { newProjectId } from '../../../support/data/unique-names.ts';
import { type Backend, startBackend } from '../../../support/servers/backend.ts';
import { gate } from '../../../support/time/manual-system.ts';
import { patientSystem as system } from '../../../support/time/patient-system.ts';

/** Ack deadlines in the embedded emulator expire only when a test advances this clock. */
const time = manualTime();
let emulator: Backend;
let pubsub: PubSub;

beforeAll(async () => {
  emulator = await startBackend({ time });
});

beforeEach(() => {
  pubsub = new PubSub({
    projectId: newProjectId(),
    apiEndpoint: emulator.pubsub.address,
    emulatorMode: true,
  });
  return () => pubsub.close();
});

afterAll(() => emulator.close());

test('with the real client, a message that finishes during close is acked and not redelivered', async () => {
  const [topic] = await pubsub.createTopic('orders');
  await topic.createSubscription('orders-pull');
  const started = gate();
  const hold = gate();
  const pull = startPull({
    subscription: pubsub.subscription('orders-pull'),
    handle: async () => {
      started.open();
      await hold.opened;
      return ack('processed');
    },
    deadLetters: keptDeadLetters(),
    system,
    log: silentLog,
  });
  await topic.publishMessage({ data: Buffer.from('x') });
  await started.opened;
  const closed = pull.close();
  hold.open();
  await closed;
  // An unacked message would be redelivered after this time.
  await time.advance(600_000);

  const last = gate();
  const received: string[] = [];
  const again = startPull({
    subscription: pubsub.subscription('orders-pull'),
    handle: async ({ data }) => {
      const text = Buffer.from(data).toString();
      received.push(text);
      if (text === 'last') last.open();
      return ack('processed');
    },
    deadLetters: keptDeadLetters(),
    system,
    log: silentLog,
  });
  await topic.publishMessage({ data: Buffer.from('last') });
  await last.opened;
  await again.close();
  expect(received).toEqual(['last']);
});

test('with the real client, a pull on a missing subscription recovers once that is created', async () => {
  const [refused, received] = [gate(), gate()];
  // Timers of up to 10 s fire after 1 ms.
  const clock = {
    ...system.clock,
    after: (delayMs: number, run: () => void) =>
      system.clock.after(delayMs > 10_000 ? delayMs : 1, run),
  };
  const pull = startPull({
    subscription: pubsub.subscription('late-pull'),
    handle: async () => {
      received.open();
      return ack('processed');
    },
    deadLetters: keptDeadLetters(),
    system: { ...system, clock },
    log: { ...silentLog, error: () => refused.open() },
  });
  await refused.opened;
  const [topic] = await pubsub.createTopic('late');
  await topic.createSubscription('late-pull');
  await topic.publishMessage({ data: Buffer.from('x') });
  await received.opened;
  await pull.close();
});

/** An in-memory store that exposes the states of its records. */
function visibleStore() {
  const memory = memoryRecordStore<DedupRecord>(system.clock);
  const records = new Map<string, DedupRecord>();
  const store: RecordStore<DedupRecord> = {
    get: memory.get,
    async put(key, record, expected, keepMs) {
      const put = await memory.put(key, record, expected, keepMs);
      if ('version' in put) records.set(key, record);
      return put;
    },
  };
  return { store, states: () => [...records.values()].map(({ state }) => state) };
}

test('close nacks waiting messages, finishes running handlers and leaves no claim', async () => {
  const [topic] = await pubsub.createTopic('many');
  await topic.createSubscription('many-pull');
  const { store, states } = visibleStore();
  const dedup = createDedup({ consumer: 'c', store, system, log: silentLog });
  const warned: string[] = [];
  const log = {
    ...silentLog,
    warn: (fields: object, text: string) => void warned.push(`${text}: ${JSON.stringify(fields)}`),
  };
  const parts = { deadLetters: keptDeadLetters(), system, log };
  const hold = gate();
  const runs: string[] = [];
  const subscription = pubsub.subscription('many-pull');
  const handle = dedup(async ({ data }) => {
    runs.push(`first ${Buffer.from(data)}`);
    await hold.opened;
  });
  const pull = startPull({ ...parts, subscription, handle, options: { concurrency: 2 } });
  let received = 0;
  subscription.on('message', () => {
    received += 1;
  });
  await Promise.all(
    Array.from({ length: 20 }, (_, at) => topic.publishMessage({ data: Buffer.from(String(at)) })),
  );
  await expect.poll(() => received).toBe(20);
  expect(runs).toHaveLength(2);
  expect(states()).toEqual(['running', 'running']);

  const closed = pull.close({ timeoutMs: 30_000 });
  const others: string[] = [];
  const other = startPull({
    ...parts,
    subscription: pubsub.subscription('many-pull'),
    handle: dedup(async ({ data }) => void others.push(`first ${Buffer.from(data)}`)),
  });
  await expect.poll(() => others.length).toBe(18);
  expect(states().toSorted()).toEqual([...Array(18).fill('done'), 'running', 'running']);
  hold.open();
  await closed;
  await pull.close();
  expect(states()).toEqual(Array(20).fill('done'));
  expect(new Set([...runs, ...others])).toHaveProperty('size', 20);

  await topic.publishMessage({ data: Buffer.from('last') });
  await expect.poll(() => others.length).toBe(19);
  await other.close();
  expect(others.at(-1)).toBe('first last');
  // No warnings: the Pub/Sub client closed too, and accepted the close timeout that it was given.
  expect(warned).toEqual([]);
});
