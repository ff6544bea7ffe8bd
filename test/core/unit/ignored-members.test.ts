import { expect, expectTypeOf, onTestFinished, test, vi } from 'vitest';
import type { DelaysParts } from '../../../src/entry/delays.ts';
import type { EmulatorOptions } from '../../../src/entry/emulator.ts';
import type { IdempotencyKeyParts } from '../../../src/entry/express.ts';
import type * as Main from '../../../src/entry/index.ts';
import {
  createDedup,
  createFifo,
  createPublisher,
  createRepair,
  createSequencer,
  startRelay,
  system,
} from '../../../src/entry/index.ts';
import { type PullParts, startPull } from '../../../src/entry/pull.ts';
import type { PushParts } from '../../../src/entry/push.ts';
import type { RedisStoreOptions } from '../../../src/entry/redis.ts';
import type { CloudTasksParts } from '../../../src/entry/tasks.ts';
import type { TwoTierParts } from '../../../src/entry/two-tier.ts';
import type { knownMembers } from '../../../src/shared/core/ignored-members.ts';
import { keptDeadLetters, memoryFifoStore } from '../../../src/testing/doubles.ts';
import { sqlStreams } from '../../support/fakes/sql-like-stores.ts';

const unused = () => Promise.reject(new Error('unused'));
const store = { get: unused, put: unused };
const publisher = { publish: async () => ['1'] };

function warnings() {
  const texts: string[] = [];
  const emitted = vi
    .spyOn(process, 'emitWarning')
    .mockImplementation((text) => void texts.push(String(text)));
  onTestFinished(() => emitted.mockRestore());
  return {
    texts,
    log: {
      debug() {},
      info() {},
      warn: (_: object, text: string) => void texts.push(text),
      error() {},
    },
  };
}

test.each([
  [{ keyof: () => 'a' }, 'createDedup has no "keyof", so it is ignored. Did you mean keyOf?'],
  [
    { ttlSeconds: 60 },
    'createDedup has no "ttlSeconds", so it is ignored. Numeric options belong in options',
  ],
  [{ onPoison: 'block' }, 'createDedup has no "onPoison", so it is ignored.'],
])('a factory warns once of a member that it ignores: %j', (more, text) => {
  const { texts, log } = warnings();
  for (const consumer of ['a', 'b'])
    createDedup({ consumer, store, system, log, ...more } as never);
  expect(texts).toEqual([expect.stringContaining(text)]);
});

test.each([
  ['createDedup', 'retryFacts'],
  ['createFifo', 'inbox'],
  ['createFifo', 'transactions'],
  ['createFifo', 'wake'],
  ['createFifo', 'onHolds'],
  ['createFifo', 'owns'],
  ['createFifo', 'receives'],
  ['startPull', 'extraStream'],
  ['startPull', 'sweepsAtStart'],
  ['a relay', 'own'],
  ['a relay', 'idlePollMs'],
  ['a relay', 'watchesCounters'],
] as const)('%s refuses %s', (taker, name) => {
  const parts = {
    system,
    log: warnings().log,
    store: memoryFifoStore(system.clock),
    deadLetters: keptDeadLetters(),
    [name]: true,
  };
  expect(() =>
    ({ createDedup, createFifo, startPull, 'a relay': startRelay })[taker](parts as never),
  ).toThrow(`${taker} does not take ${name}; remove it`);
});

test('shared dependencies and undefined members cause no warning', () => {
  const { texts, log } = warnings();
  createDedup({
    consumer: 'a',
    store,
    system,
    log,
    publisher,
    deadLetters: publisher,
    other: undefined,
  } as never);
  expect(texts).toEqual([]);
});

test('without a logger, the warning is a Node process warning', () => {
  const { texts } = warnings();
  createRepair({ ledger: {}, scheduler: {}, queues: [], system, payload: {} } as never);
  expect(texts).toEqual([expect.stringContaining('Did you mean payloads?')]);
});

test('a draft with an unknown member is published, with a warning', async () => {
  const { texts, log } = warnings();
  await createPublisher({ publisher, topic: 'orders', system })({
    data: 'a',
    deliverAt: new Date(),
  } as never);
  const sequencer = createSequencer({
    streams: { ...sqlStreams, look: unused, append: unused },
    publisher,
    system,
    log,
  } as never);
  await sequencer
    .publish({ topic: 'orders', stream: 's', data: 'a', delay: 5 } as never)
    .catch(() => {});
  expect(texts).toEqual([
    expect.stringContaining('Did you mean deliverAtMs?'),
    expect.stringContaining('Did you mean delayMs?'),
  ]);
});

test('knownMembers lists every member of the parameter types', () => {
  type Unknown<Taker extends keyof typeof knownMembers, Parts> = Exclude<
    keyof Parts,
    (typeof knownMembers)[Taker][number]
  >;
  expectTypeOf<
    | Unknown<'createDedup', Main.DedupParts>
    | Unknown<'createIdempotent', Main.IdempotentParts>
    | Unknown<'createFifo', Main.FifoParts>
    | Unknown<'createVersioned', Main.VersionedParts<object>>
    | Unknown<'twoTierRecordStore', TwoTierParts>
    | Unknown<'redisRecordStore', RedisStoreOptions>
    | Unknown<'idempotencyKey', IdempotencyKeyParts>
    | Unknown<'createPush', PushParts>
    | Unknown<'startPull', PullParts>
    | Unknown<'createOutbox', Main.OutboxParts<unknown>>
    | Unknown<'createSequencer', Main.SequencerParts>
    | Unknown<'a relay', Parameters<typeof Main.startRelay>[0]>
    | Unknown<'createDelay', Main.DelayParts>
    | Unknown<'createDelays', DelaysParts>
    | Unknown<'createRelease', Main.ReleaseParts>
    | Unknown<'createRepair', Main.RepairParts>
    | Unknown<'createDelayStatus', Main.DelayStatusParts>
    | Unknown<'createLateness', Main.LatenessParts>
    | Unknown<'cloudTasksScheduler', CloudTasksParts>
    | Unknown<'startEmulator', EmulatorOptions>
    | Unknown<'a draft', Main.Draft>
  >().toBeNever();
});
