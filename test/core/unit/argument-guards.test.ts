import type { Subscription } from '@google-cloud/pubsub';
import { describe, expect, test } from 'vitest';
import { deadLetterTopic } from '../../../src/low-level/dead-letter-topic.ts';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { createFifo } from '../../../src/low-level/fifo.ts';
import { startPull } from '../../../src/low-level/pull.ts';
import { firestoreRecordStore } from '../../../src/shared/backends/firestore/records.ts';
import { pubsubPublisher } from '../../../src/shared/backends/google/pubsub.ts';
import { rejectedDeadLetters } from '../../../src/shared/backends/transports/dead-letters.ts';
import { checkClient } from '../../../src/shared/backends/transports/pull-client.ts';
import { createIdempotent } from '../../../src/shared/dedup/idempotent.ts';
import { twoTierRecordStore } from '../../../src/shared/dedup/two-tier.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { counting } from '../../support/setups/memory-dedup-workers.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const system = manualSystem();
const parts = { consumer: 'c', system, log: silentLog };
const store = memoryRecordStore(system.clock);
const invalid = (message: RegExp) =>
  expect.objectContaining({ code: 'INVALID_SETTINGS', message: expect.stringMatching(message) });
/** Calls a function without type checks, as plain JavaScript would. Returns its result or error. */
const callUntyped = (make: unknown, ...args: readonly unknown[]) => {
  try {
    return (make as (...given: readonly unknown[]) => unknown)(...args);
  } catch (error) {
    return error;
  }
};

describe('factories validate their arguments at run time', () => {
  test.each([
    [
      'createDedup without parts',
      createDedup,
      undefined,
      /^createDedup takes an object .* given undefined$/,
    ],
    [
      'createDedup without a store',
      createDedup,
      parts,
      /^createDedup was given no store; it needs a record store, created by firestoreRecordStore/,
    ],
    [
      'createDedup with a promise of a store',
      createDedup,
      { ...parts, store: Promise.resolve(store) },
      /given object without get, put as store/,
    ],
    ['createDedup without a log', createDedup, { ...parts, store, log: undefined }, /given no log/],
    [
      'createFifo with a record store',
      createFifo,
      { ...parts, store },
      /without look, park, .* as store/,
    ],
    [
      'createIdempotent without a system',
      createIdempotent,
      { ...parts, store, system: undefined },
      /given no system/,
    ],
    [
      'startPull without a subscription',
      startPull,
      { ...parts, handle: async () => {} },
      /given no subscription/,
    ],
  ])('%s', (_, make, given, message) => {
    expect(callUntyped(make, given)).toEqual(invalid(message));
  });

  test.each<[string, () => unknown, RegExp]>([
    [
      'deadLetterTopic with a client',
      () => callUntyped(deadLetterTopic, { topic() {} }, 'dead'),
      /without publish as publisher; .*pubsubPublisher/,
    ],
    [
      'deadLetterTopic without a topic',
      () => callUntyped(deadLetterTopic, { publish() {} }),
      /given no topic/,
    ],
    ['rejectedDeadLetters without a log', () => callUntyped(rejectedDeadLetters), /given no log/],
    [
      'pubsubPublisher with a topic',
      () => callUntyped(pubsubPublisher, { publishMessage() {} }),
      /it needs a PubSub client/,
    ],
    [
      'a store with an app of firebase-admin',
      () => callUntyped(firestoreRecordStore, { name: 'app' }, system.clock, 'c'),
      /it needs a Firestore client/,
    ],
    [
      'twoTierRecordStore without a `truth` store',
      () => callUntyped(twoTierRecordStore, { ...parts, fast: { get() {}, keep() {} } }),
      /given no truth/,
    ],
  ])('%s', (_, making, message) => {
    expect(making()).toEqual(invalid(message));
  });

  test('dedup around a fifo layer is rejected', () => {
    const fifo = Object.assign(async () => {}, { sweep: async () => ({}) });
    expect(callUntyped(createDedup({ ...parts, store } as never), fifo)).toEqual(
      invalid(/fifo\(dedup\(handle\)\)/),
    );
  });

  test.each([undefined, null, {}, Promise.resolve()])('%o is rejected as a handler', (handle) => {
    expect(callUntyped(createDedup({ ...parts, store } as never), handle)).toEqual(
      invalid(/takes a handler function/),
    );
  });

  test('valid arguments are accepted', () => {
    expect(createDedup({ ...parts, store } as never)(counting())).toBeTypeOf('function');
  });
});

test.each([
  ['5.3.0', false],
  ['5.2.9', false],
  ['4.11.0', false],
  ['5.3.1', true],
  ['5.10.0', true],
  ['6.3.0', true],
  [undefined, true],
])('Pub/Sub client version %s is accepted: %s', (libVersion, isTaken) => {
  const subscription = { pubsub: { options: { libVersion } } } as unknown as Subscription;
  expect(callUntyped(checkClient, subscription)).toEqual(
    isTaken ? undefined : invalid(new RegExp(`${libVersion}.*needs 5.3.1 or later`)),
  );
});

test('startPull rejects an unsupported Pub/Sub client version', () => {
  const methods = { on() {}, off() {}, close() {}, setOptions() {} };
  const subscription = { ...methods, pubsub: { options: { libVersion: '5.2.0' } } };
  const given = {
    subscription,
    handle: async () => {},
    deadLetters: keptDeadLetters(),
    system,
    log: silentLog,
  };
  expect(callUntyped(startPull, given)).toEqual(invalid(/@google-cloud\/pubsub 5\.2\.0/));
});
