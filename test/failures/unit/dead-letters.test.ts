import { describe, expect, test } from 'vitest';
import { ack, deadLetter, nack } from '../../../src/shared/core/delivery.ts';
import { keptFailureOf } from '../../../src/shared/core/errors.ts';
import { dataFingerprintOf } from '../../../src/shared/core/message.ts';
import { copyMarkOf, recordIdOfCopy } from '../../../src/shared/failures/dead-letters/copies.ts';
import {
  afterRetry,
  closed,
  deadLetterIdOf,
  decideRecord,
  decideStart,
  isAvailable,
  isHandled,
  isNearExpiry,
  isRunByService,
  maxStarts,
  mayPrecedeRetry,
} from '../../../src/shared/failures/dead-letters/decide.ts';
import type { DeadLetterRecord } from '../../../src/shared/failures/dead-letters/store.ts';
import { dedupRecordOf } from '../../../src/testing/contracts/record-store.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { deadLetterRecordOf as recordOf } from '../../support/databases/contracts/dead-letter-store.ts';

const stored = (more: Partial<DeadLetterRecord>, ageMs = 0) => ({
  record: recordOf(more),
  version: '1',
  writtenAtMs: 0,
  nowMs: ageMs,
});
const running = { state: 'retrying', runId: 'run', leaseMs: 1_000, starts: 1 } as const;

describe('the id of a dead letter', () => {
  const owner = { consumer: 'billing', subscription: 'orders' };
  const message = { ...testMessage(), attributes: { 'ptk-key': 'k' } };
  const id = deadLetterIdOf(owner, message);

  test('is the same for a publisher’s retry', () => {
    expect(deadLetterIdOf(owner, { ...message, messageId: 'another' })).toBe(id);
  });

  test('differs by consumer, subscription, content and sequence number', () => {
    const others = [
      deadLetterIdOf({ ...owner, consumer: 'other' }, message),
      deadLetterIdOf({ ...owner, subscription: 'other' }, message),
      deadLetterIdOf(owner, { ...message, data: Buffer.from('other') }),
      deadLetterIdOf(owner, { ...message, attributes: { 'ptk-key': 'k', 'ptk-seq': '2' } }),
    ];
    expect(new Set([id, ...others]).size).toBe(5);
  });
});

test('a topic dead letter is a copy only if its mark matches and Pub/Sub did not forward it', () => {
  const id = 'a'.repeat(32);
  const copy = { 'ptk-dead-record': copyMarkOf(id, 'billing'), 'ptk-dead-source': 'billing' };
  const others = [
    { ...copy, 'ptk-dead-source': 'alerts' },
    { ...copy, CloudPubSubDeadLetterSourceDeliveryCount: '5' },
    {},
  ];
  expect([copy, ...others].map(recordIdOfCopy)).toEqual([id, undefined, undefined, undefined]);
});

test('a closed record is kept over 31 days if a topic has a copy or it was discarded or redriven, otherwise one hour', () => {
  expect([
    closed(recordOf({ topic: 't' }), 'handled').keepMs > 31 * 86_400_000,
    closed(recordOf({}), 'discarded').keepMs > 31 * 86_400_000,
    closed(recordOf({}), 'redriven').keepMs > 31 * 86_400_000,
    closed(recordOf({}), 'handled').keepMs,
  ]).toEqual([true, true, true, 3_600_000]);
});

test.each([
  [{}, 'other', true],
  [{ reason: 'skipped' }, 'stopped', true],
  [{ reason: 'skipped' }, 'other', false],
  [{ consumer: 'ptk-delay' }, 'other', false],
  [{ imported: true, stream: 's' }, 'stores', true],
  [{ imported: true }, 'stopped', false],
  [{ imported: true, reason: 'deliveries', stream: 's' }, 'stores', false],
  [{ imported: true, detail: 'cut, as no topic takes it' }, 'stores', false],
] as const)(
  'the service runs the retry of %j when its state is "%s": %s',
  (more, service, expected) => {
    expect(isRunByService(recordOf(more), service)).toBe(expected);
  },
);

describe('a message that becomes a dead letter again', () => {
  const again = recordOf({ deadAtMs: 9_000, attempts: 0 });

  test('replaces a record that a command has leased, and clears the lease', () => {
    expect(
      decideRecord(stored({ runId: 'command', leaseMs: 1_000, batch: 'b' }), again),
    ).toMatchObject({
      state: 'dead',
      runId: '',
      batch: '',
    });
  });

  test('keeps firstDeadAtMs and the attempt count', () => {
    expect(decideRecord(stored({ attempts: 3 }), again)).toMatchObject({
      rev: 2,
      firstDeadAtMs: 1_000,
      deadAtMs: 9_000,
      attempts: 3,
    });
  });

  test('does not cancel a retry, and reopens a closed record', () => {
    expect(decideRecord(stored({ state: 'retrying' }), again)).toBeUndefined();
    expect(decideRecord(stored({ state: 'closed' }), again)).toMatchObject({
      state: 'dead',
      firstDeadAtMs: 9_000,
    });
  });
});

describe('a failure that is stored late', () => {
  test.each([
    [{ state: 'closed', retries: 1 }, 'attempts', true],
    [{ state: 'closed', retries: 1 }, 'unknown customer', true],
    [{ state: 'closed', retries: 1 }, 'refused', true],
    [{ state: 'closed', retries: 1, consumer: '' }, 'attempts', false],
    [{ state: 'closed', retries: 1 }, 'conflict', false],
    [{ state: 'closed', retries: 0 }, 'attempts', true],
    [{ state: 'dead', retries: 1 }, 'attempts', false],
  ] as const)(
    'may be older than the run that closed %j if its reason is "%s": %s',
    (more, reason, expected) => {
      expect(mayPrecedeRetry(stored(more), reason)).toBe(expected);
    },
  );

  const message = { ...testMessage(), messageId: '7' };
  test.each([
    ['this message finished its key', true, {}],
    [
      'equal data finished its key',
      false,
      { messageId: '8', fingerprint: dataFingerprintOf(message) },
    ],
    ['another message finished its key', false, { messageId: '8' }],
    ['its dedup record has expired', false, { ttlMs: 1_000 }],
    ['its key has failed again', false, { state: 'failed' }],
  ] as const)('is outdated if %s: %s', (_, expected, more) => {
    const done = { state: 'done', ttlMs: 1_001, messageId: '7', fingerprint: 'other' } as const;
    const record = { ...dedupRecordOf('run', 1), ...done, ...more };
    expect(isHandled({ ...stored({}, 1_000), record }, message)).toBe(expected);
  });
});

describe('a retry', () => {
  test('can be taken over or discarded only after its lease expires', () => {
    expect(decideStart(stored(running, 999), 'next', 1_000, 0)).toBeUndefined();
    expect(decideStart(stored(running, 1_000), 'next', 1_000, 50)).toMatchObject({
      runId: 'next',
      starts: 2,
      dueAtMs: 1_050,
    });
    expect(
      [999, 1_000].map((ageMs) => isAvailable(stored(running, ageMs), recordOf(running))),
    ).toEqual([false, true]);
  });

  test('that never finishes is a dead letter again', () => {
    expect(
      decideStart(stored({ ...running, starts: maxStarts }, 1_000), 'next', 1_000, 0),
    ).toMatchObject({ state: 'dead', runId: '' });
  });

  test.each([
    [ack('duplicate'), { state: 'closed', message: null }],
    [nack('failed'), { state: 'dead', reason: 'attempts', attempts: 2 }],
    [deadLetter('refused', 'no'), { state: 'dead', reason: 'refused', attempts: 2 }],
    [nack('inProgress', 30_000), { state: 'retrying', attempts: 1, dueAtMs: 30_100 }],
    [nack('storeUnavailable'), { state: 'retrying', attempts: 1, dueAtMs: 1_100 }],
  ])('that ends with %o leaves %o', (verdict, expected) => {
    expect(afterRetry(recordOf(running), verdict, undefined, 100)).toMatchObject({
      ...expected,
      runId: '',
    });
  });
});

const [minute, day] = [60_000, 86_400_000];

test.each([
  [7 * day, 1_000, 5.9 * day, true, false],
  [7 * day, 1_000, 6 * day, true, true],
  [7 * day, 1_000, 6 * day, false, false],
  [7 * day, 1_000, 6.95 * day, false, true],
  [10 * minute, 1_000, minute, true, false],
  [10 * minute, 1_000, 5 * minute, true, true],
  [10 * minute, 10 * minute, 0, true, true],
])(
  'retention %i ms, back-off from %i ms, age %i ms, failed %s: near expiry is %s',
  (retentionMs, minBackOffMs, ageMs, hasFailed, is) => {
    expect(
      isNearExpiry({ retentionMs, minBackOffMs, maxBackOffMs: 10 * minute }, ageMs, hasFailed),
    ).toBe(is);
  },
);

test('the causes of an error are stored as codes, even if circular', () => {
  const cause: { code: string; cause?: object } = { code: 'ELOOP' };
  cause.cause = cause;
  expect(keptFailureOf(new Error('x', { cause })).causes).toEqual(['ELOOP']);
  expect(keptFailureOf(new Error('x', { cause: { code: 'card 4111 1111' } }))).not.toHaveProperty(
    'causes',
  );
});
