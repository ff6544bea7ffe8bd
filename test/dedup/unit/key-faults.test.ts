import { describe, expect, test } from 'vitest';
import { ack, deadLetter, type Handler, nack } from '../../../src/shared/core/delivery.ts';
import { hash, type KeyOf } from '../../../src/shared/core/message.ts';
import type { DedupParts } from '../../../src/shared/dedup/key-layer-parts.ts';
import { attributeKey, payloadKey } from '../../../src/shared/dedup/keys/keys.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { context, counting, dedupWorkers } from '../../support/setups/memory-dedup-workers.ts';

/** Workers that share a store, which records the claimed keys. */
function setUp(parts: Partial<DedupParts> = {}) {
  const { records, worker, ...rest } = dedupWorkers();
  const claimed = new Set<string>();
  const store = {
    get: records.get,
    put: (...args: Parameters<typeof records.put>) => {
      claimed.add(args[0]);
      return records.put(...args);
    },
  };
  const deliver = (handle: Handler, message = testMessage(), more: Partial<DedupParts> = {}) =>
    worker({ store, ...parts, ...more })(handle)(message, context());
  return { ...rest, records, claimed, deliver };
}

const secret = testMessage({ data: '{"id": "secret"}' });
/** A key function that returns any value, as untyped JavaScript may. */
const untypedKeyOf = (key: unknown) => (() => key) as KeyOf;

describe('a key function', () => {
  test('that throws nacks the message, without a claim or a logged payload', async () => {
    const keyOf = () => {
      throw new TypeError('no tenant');
    };
    const { deliver, claimed, logged } = setUp({ keyOf });
    const handler = counting();
    expect(await deliver(handler, secret)).toEqual(nack('failed'));
    expect([handler.runs, claimed.size]).toEqual([0, 0]);
    const fields = {
      messageId: '1',
      reason: 'keyOf threw TypeError',
      error: 'Error',
      stack_trace: expect.stringContaining('caused by TypeError\n'),
    };
    expect(logged).toEqual([{ level: 'warn', text: 'delivery not handled', fields }]);
    expect(JSON.stringify(logged)).not.toContain('no tenant');
  });

  test.each([
    ['', /is empty/],
    [' \t\n', /is empty/],
    [7, /is not a string/],
    [null, /is not a string/],
    [Promise.resolve('k'), /is not a string/],
    ['a\ud83d', /lone surrogate/],
  ])('that returns %j dead-letters the message without a claim', async (key, detail) => {
    const { deliver, claimed, logged } = setUp({ keyOf: untypedKeyOf(key) });
    const handler = counting();
    expect(await deliver(handler, secret)).toEqual(
      deadLetter('malformed', expect.stringMatching(detail)),
    );
    expect([handler.runs, claimed.size]).toEqual([0, 0]);
    expect(JSON.stringify(logged)).not.toContain('secret');
  });

  test.each([
    'a/b',
    '..',
    '.',
    '__k__',
    '~',
    '%2F',
    '😀',
    '\0',
    ' a',
    'a'.repeat(1_024),
    '😀'.repeat(256),
  ])(
    'may return %j, which is stored by digest and passed to the handler unchanged',
    async (key) => {
      const { deliver, claimed } = setUp({ keyOf: () => key });
      const keys: unknown[] = [];
      const handle: Handler = async (_, { idempotencyKey }) => keys.push(idempotencyKey);
      expect([await deliver(handle), await deliver(handle)]).toEqual([
        ack('processed'),
        ack('duplicate'),
      ]);
      expect([keys, [...claimed]]).toEqual([[key], [`c~${hash(key)}`]]);
    },
  );

  test.each(['a'.repeat(1_025), 'a'.repeat(2_000), '😀'.repeat(257)])(
    'may return the oversized key %j, and the handler gets its digest',
    async (key) => {
      const { deliver, claimed } = setUp({ keyOf: () => key });
      const keys: unknown[] = [];
      const handle: Handler = async (_, { idempotencyKey }) => keys.push(idempotencyKey);
      expect([await deliver(handle), await deliver(handle)]).toEqual([
        ack('processed'),
        ack('duplicate'),
      ]);
      expect([keys, [...claimed]]).toEqual([
        [`sha256:${hash(key)}`],
        [`c~${hash(`sha256:${hash(key)}`)}`],
      ]);
    },
  );

  test('may return keys that differ after a thousand characters: both messages run', async () => {
    const { deliver, claimed } = setUp({
      keyOf: ({ messageId }) => `${'a'.repeat(1_999)}${messageId}`,
    });
    const handler = counting();
    await deliver(handler, testMessage({ messageId: '1' }));
    await deliver(handler, testMessage({ messageId: '2' }));
    expect([handler.runs, claimed.size]).toEqual([2, 2]);
  });
});

describe('a message without its key', () => {
  const keyOf = attributeKey('order');

  test('is a dead letter: nothing is claimed', async () => {
    const { deliver, claimed, meter } = setUp({ keyOf });
    const handler = counting();
    expect(await deliver(handler)).toEqual(
      deadLetter('malformed', 'the attribute order is missing'),
    );
    expect([
      handler.runs,
      claimed.size,
      meter.counts.get('ptk.dedup.unguarded key missing'),
    ]).toEqual([0, 0, undefined]);
  });

  test('runs on every delivery with onMissingKey: run, with a metric and a warning', async () => {
    const { deliver, claimed, meter, logged } = setUp({ keyOf, onMissingKey: 'run' });
    const handler = counting();
    expect([await deliver(handler), await deliver(handler)]).toEqual([
      ack('processed'),
      ack('processed'),
    ]);
    expect([
      handler.runs,
      claimed.size,
      meter.counts.get('ptk.dedup.unguarded key missing'),
    ]).toEqual([2, 0, 2]);
    const warning = {
      level: 'warn',
      text: 'run without dedup',
      fields: { messageId: '1', reason: 'the attribute order is missing' },
    };
    expect(logged).toEqual([warning, warning]);
  });

  test('gets the handler’s verdict with onMissingKey: run', async () => {
    const { deliver } = setUp({ keyOf, onMissingKey: 'run' });
    expect(await deliver(counting(new Error('boom')))).toEqual(nack('failed'));
    expect(await deliver(counting(nack('early')))).toEqual(nack('early'));
  });

  test('is dead-lettered despite onMissingKey: run if the key is empty or unreadable', async () => {
    const { deliver } = setUp({ onMissingKey: 'run' });
    const handler = counting();
    const empty = testMessage({ attributes: { order: '' } });
    expect(await deliver(handler, empty, { keyOf })).toEqual(
      deadLetter('malformed', 'order is empty'),
    );
    const unreadable = testMessage({ data: 'secret' });
    expect(await deliver(handler, unreadable, { keyOf: payloadKey('$.id') })).toEqual(
      deadLetter('malformed', 'the payload is not JSON'),
    );
    expect(handler.runs).toBe(0);
  });

  test('does not fall back to ptk-key or the message id', async () => {
    const { deliver } = setUp({ keyOf });
    const stamped = testMessage({ attributes: { 'ptk-key': 'k' } });
    expect(await deliver(counting(), stamped)).toEqual(
      deadLetter('malformed', 'the attribute order is missing'),
    );
  });
});

describe('a fingerprint function', () => {
  test('that throws nacks the message without logging the payload', async () => {
    const { deliver, logged } = setUp({
      fingerprintOf: ({ data }) => JSON.parse(`secret ${data}`),
    });
    expect(await deliver(counting(), secret)).toEqual(nack('failed'));
    expect(logged).toMatchObject([{ fields: { reason: 'fingerprintOf threw SyntaxError' } }]);
  });

  test.each([undefined, 7, null])(
    'that returns %j dead-letters the message without a claim',
    async (fingerprint) => {
      const { deliver, claimed } = setUp({
        fingerprintOf: untypedKeyOf(fingerprint) as () => string,
      });
      expect(await deliver(counting(), secret)).toEqual(
        deadLetter('malformed', 'the fingerprint made by fingerprintOf is not a string'),
      );
      expect(claimed.size).toBe(0);
    },
  );

  test('may return payload data, since only its digest is stored and reported', async () => {
    const { deliver, record } = setUp({
      keyOf: () => 'k',
      fingerprintOf: ({ data }) => Buffer.from(data).toString(),
    });
    expect(await deliver(counting(), secret)).toEqual(ack('processed'));
    expect(await deliver(counting(), secret)).toEqual(ack('duplicate'));
    expect(await record('k')).toMatchObject({ fingerprint: hash('{"id": "secret"}') });
    const verdict = await deliver(counting(), testMessage({ data: 'other secret' }));
    expect(verdict).toMatchObject({
      reason: 'conflict',
      detail: expect.stringContaining(hash('other secret')),
    });
    expect(JSON.stringify(verdict)).not.toContain('secret');
  });
});

describe('a handler that changes data and attributes', () => {
  const fresh = () => testMessage({ data: '{"id": 7}', attributes: { order: 'a' } });
  const spoil: Handler = async ({ data, attributes }) => {
    data.fill(0);
    Object.assign(attributes, { order: 'b', 'ptk-key': 'b', 'ptk-origin-id': 'b' });
  };
  const spoilAndThrow: Handler = async (message, held) => {
    await spoil(message, held);
    throw new Error('boom');
  };

  test.each([
    ['payloadKey', payloadKey('$.id'), '[7]'],
    ['attributeKey', attributeKey('order'), '["a"]'],
  ])(
    'still updates the record claimed with %s, on success and on failure',
    async (_, keyOf, key) => {
      const { deliver, claimed, record } = setUp({ keyOf });
      expect(await deliver(spoilAndThrow, fresh())).toEqual(nack('failed'));
      expect(await record(key)).toMatchObject({ state: 'failed', attempts: 1, key, originId: '1' });
      expect(await deliver(spoil, fresh())).toEqual(ack('processed'));
      expect(await record(key)).toMatchObject({ state: 'done', attempts: 2, key, originId: '1' });
      const handler = counting();
      expect(await deliver(handler, fresh())).toEqual(ack('duplicate'));
      expect([handler.runs, [...claimed]]).toEqual([0, [`c~${hash(key)}`]]);
    },
  );
});

describe('consumers over one store', () => {
  test.each([
    ['a', 'b', 'k', 'k'],
    ['a', 'a~b', 'b~c', 'c'],
    ['a', 'a/b', 'b/c', 'c'],
    ['a', `a~${hash('k')}`, 'k', 'k'],
    ['a~b', 'a%7Eb', 'k', 'k'],
    ['A', 'a', 'k', 'k'],
  ])('%j and %j do not collide with the keys %j and %j', async (one, other, oneKey, otherKey) => {
    const { deliver, claimed } = setUp();
    const handler = counting();
    const deliverBoth = async () => [
      await deliver(handler, testMessage(), { consumer: one, keyOf: () => oneKey }),
      await deliver(handler, testMessage(), { consumer: other, keyOf: () => otherKey }),
    ];
    expect(await deliverBoth()).toEqual([ack('processed'), ack('processed')]);
    expect(await deliverBoth()).toEqual([ack('duplicate'), ack('duplicate')]);
    expect([handler.runs, claimed.size]).toEqual([2, 2]);
    for (const id of claimed) expect(id).toMatch(/^[\w%]+~[\da-f]{64}$/);
  });
});
