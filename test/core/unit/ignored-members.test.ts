import { expect, expectTypeOf, test, vi } from 'vitest';
import type { createOnce } from '../../../src/documents/create-once.ts';
import type { DelaysParts } from '../../../src/entry/delays.ts';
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
import type { Message } from '../../../src/shared/core/message.ts';
import {
  keptDeadLetters,
  silentLog as log,
  memoryFifoStore,
} from '../../../src/testing/doubles.ts';
import { sqlStreams } from '../../support/fakes/sql-like-stores.ts';

const unused = () => Promise.reject(new Error('unused'));
const store = { get: unused, put: unused };
const publisher = { publish: async () => ['1'] };

test.each([
  [{ keyof: () => 'a' }, /^createDedup has no option keyof; .*Did you mean keyOf\?$/],
  [{ ttlSeconds: 60 }, /ttlSeconds; .*Numeric options belong in options$/],
  [{ onPoison: 'block' }, /^createDedup has no option onPoison; there are consumer, /],
])('a factory refuses a member that it would ignore: %j', (more, text) => {
  expect(() => createDedup({ consumer: 'a', store, system, log, ...more } as never)).toThrow(
    expect.objectContaining({ code: 'INVALID_SETTINGS', message: expect.stringMatching(text) }),
  );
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
    log,
    store: memoryFifoStore(system.clock),
    deadLetters: keptDeadLetters(),
    [name]: true,
  };
  expect(() =>
    ({ createDedup, createFifo, startPull, 'a relay': startRelay })[taker](parts as never),
  ).toThrow(`${taker} has no option ${name};`);
});

test('shared dependencies and undefined members are accepted', () => {
  const shared = { system, log, publisher, deadLetters: publisher, other: undefined };
  expect(createDedup({ ...shared, consumer: 'a', store } as never)).toBeTypeOf('function');
});

test('a misspelled shared dependency is refused', () => {
  const parts = { ledger: {}, scheduler: {}, queues: [], system, payload: {} };
  expect(() => createRepair(parts as never)).toThrow('Did you mean payloads?');
});

test.each([
  [{ deliverAt: new Date(0) }, 'Did you mean deliverAtMs?'],
  [{ delay: 5 }, 'Did you mean delayMs?'],
  [{ idempotencyKey: 'a' }, 'Use key'],
  [{ messageId: 'a' }, 'use key'],
  [{ id: 17, total: 20 }, 'json for your own fields'],
  [{ stream: 's' }, 'createSequencer'],
  [{ topic: 'other' }, 'Pass it to createPublisher'],
])('a draft with %j is refused, and not published', async (more, text) => {
  const sent = vi.fn(publisher.publish);
  const publish = createPublisher({ publisher: { publish: sent }, topic: 'orders', system });
  await expect(publish({ data: 'a', ...more } as never)).rejects.toThrow(text);
  expect(sent).not.toHaveBeenCalled();
});

test('a draft for the sequencer is refused before it is numbered', async () => {
  const streams = { ...sqlStreams, look: unused, append: unused };
  const sequencer = createSequencer({ streams, publisher, system, log } as never);
  await expect(
    sequencer.publish({ topic: 'orders', stream: 's', data: 'a', delay: 5 } as never),
  ).rejects.toThrow('Did you mean delayMs?');
});

test('a received message can be spread into a draft, and hides no mistake', async () => {
  const message: Message = {
    messageId: '7',
    data: Buffer.from('a'),
    attributes: { 'ptk-key': 'order-17' },
    orderingKey: '',
    publishTimeMs: 1,
    subscription: 'projects/p/subscriptions/s',
    deliveryAttempt: 2,
  };
  const publish = createPublisher({ publisher, topic: 'orders', system });
  expect(await publish({ ...message })).toEqual({ messageId: '1', key: 'order-17' });
  await expect(publish({ ...message, delay: 5 } as never)).rejects.toThrow('delayMs');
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
    | Unknown<'createPublisher', Parameters<typeof createPublisher>[0]>
    | Unknown<'createOnce', NonNullable<Parameters<typeof createOnce>[2]>>
    | Unknown<'an outbox draft', Main.OutboxDraft>
    | Unknown<'a draft', Main.Draft>
  >().toBeNever();
});
