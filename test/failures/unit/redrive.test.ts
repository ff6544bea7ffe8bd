import { describe, expect, test } from 'vitest';
import type { RedriveParts } from '../../../src/operator/redrive/redrive.ts';
import type { Message } from '../../../src/shared/core/message.ts';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { manualSystem } from '../../support/time/manual-system.ts';
import { keyed, recordId, redriving, withConflict } from '../support/memory-redriving.ts';

describe('redrive --as accept-new', () => {
  test('runs the new message once, and the old message stays a duplicate', async () => {
    const { ask, ran, deliver, deliverPublished, letters, publisher } = await withConflict();
    expect(await ask('accept-new')).toEqual({ accepted: 1, kept: 0, left: 0 });
    expect(publisher.published).toEqual([
      {
        topic: 'projects/test/topics/source',
        messageId: 'm1',
        message: {
          data: Buffer.from('new'),
          attributes: {
            'ptk-key': 'k',
            own: '1',
            'ptk-former-id': expect.stringContaining('m2 keyed projects/test/subscriptions/test '),
            'ptk-origin-id': 'm2',
            'ptk-origin-time': '2026-01-01T00:00:00.000Z',
          },
        },
      },
    ]);
    expect(letters.kept()).toEqual([]);
    expect(await deliverPublished()).toEqual(['processed']);
    expect([
      await deliver(keyed('m1', 'old')),
      await deliver(keyed('m3', 'new', { own: '1' })),
    ]).toEqual(['duplicate', 'duplicate']);
    expect(ran).toEqual(['old', 'new']);
  });

  test('runs a message that was dead-lettered during a replay', async () => {
    const { ask, ran, deliverPublished } = await withConflict({ round: 2 });
    await ask('accept-new');
    expect([await deliverPublished(), ran]).toEqual([['processed'], ['old', 'new']]);
  });

  test.each([
    'before the record is written',
    'before it is published',
    'once it is published',
    'before the ack',
    'once it is acked',
  ])('that is killed %s, and run again, runs the message once', async (point) => {
    const { ask, ran, store, publisher, letters, deliverPublished } = await withConflict();
    const killed = () => Promise.reject(new Error('killed'));
    const dying: Partial<RedriveParts> =
      {
        'before the record is written': { store: { get: store.get, put: killed } },
        'before it is published': { publisher: { publish: killed } },
        'once it is published': {
          publisher: {
            publish: (...args: Parameters<typeof publisher.publish>) =>
              publisher.publish(...args).then(killed),
          },
        },
        'before the ack': { deadLetters: { ...letters, ack: killed } },
        'once it is acked': {
          deadLetters: {
            ...letters,
            ack: (letter: Parameters<typeof letters.ack>[0]) => letters.ack(letter).then(killed),
          },
        },
      }[point] ?? {};
    await expect(ask('accept-new', dying)).rejects.toThrow('killed');
    const acked = letters.kept().length === 0;
    expect(await ask('accept-new')).toEqual({ accepted: acked ? 0 : 1, kept: 0, left: 0 });
    const reasons = await deliverPublished();
    expect(reasons.filter((reason) => reason === 'processed')).toHaveLength(1);
    expect(reasons.filter((reason) => !['processed', 'duplicate'].includes(reason))).toEqual([]);
    expect(ran).toEqual(['old', 'new']);
  });

  test.each([
    ['default', {}],
    ['custom', { fingerprintOf: ({ data }: Message) => `own ${Buffer.from(data)}` }],
  ])(
    'publishes nothing if repeated after the message has run, with %s fingerprints',
    async (_, parts) => {
      const { ask, ran, letters, deliverPublished, publisher } = await withConflict(parts);
      const ack = async () => {
        throw new Error('killed');
      };
      await expect(ask('accept-new', { deadLetters: { ...letters, ack } })).rejects.toThrow(
        'killed',
      );
      await deliverPublished();
      expect(await ask('accept-new')).toEqual({ accepted: 1, kept: 0, left: 0 });
      expect([publisher.published, letters.kept(), ran]).toEqual([[], [], ['old', 'new']]);
    },
  );

  test('retries a crashed run with external effects', async () => {
    const { ask, ran, dieWith, deliver, deliverPublished } = redriving({ effects: 'external' });
    await dieWith(keyed('m1', 'a'));
    expect(await deliver(keyed('m1', 'a'))).toBe('abandoned');
    expect(await ask('accept-new')).toEqual({ accepted: 1, kept: 0, left: 0 });
    expect(await deliverPublished()).toEqual(['processed']);
    expect(await deliver(keyed('m1', 'a'))).toBe('duplicate');
    expect(ran).toEqual(['a']);
  });

  test('retries a crashed run once, even if killed before publishing and repeated', async () => {
    const { ask, ran, dieWith, deliver, deliverPublished } = redriving({ effects: 'external' });
    await dieWith(keyed('m1', 'a'));
    await deliver(keyed('m1', 'a'));
    await expect(
      ask('accept-new', { publisher: { publish: () => Promise.reject(new Error('killed')) } }),
    ).rejects.toThrow('killed');
    expect(await ask('accept-new')).toEqual({ accepted: 1, kept: 0, left: 0 });
    expect(await deliverPublished()).toEqual(['processed']);
    expect(ran).toEqual(['a']);
  });

  test('leaves a second dead letter with the same key and different content', async () => {
    const { ask, deliver, ran, deliverPublished, told } = await withConflict();
    await deliver(keyed('m4', 'newer'));
    await deliver(keyed('m2', 'new', { own: '1' }));
    expect(await ask('accept-new')).toEqual({ accepted: 2, kept: 0, left: 1 });
    expect(told).toEqual([
      'accepted',
      'left: another dead letter with this key was accepted just now',
      'accepted',
    ]);
    expect(await deliverPublished()).toEqual(['processed', 'duplicate']);
    expect(ran).toEqual(['old', 'new']);
  });

  test('resets the attempts of a message that used them all', async () => {
    let failures = 3;
    const onRun = () => {
      if (failures-- > 0) throw new Error('not yet');
    };
    const { ask, ran, deliver, deliverPublished } = redriving({ maxAttempts: 2, onRun });
    const reasons = [];
    for (let delivery = 1; delivery <= 2; delivery++) reasons.push(await deliver(keyed('m1', 'a')));
    expect(reasons).toEqual(['failed', 'attempts']);
    expect(await ask('accept-new')).toEqual({ accepted: 1, kept: 0, left: 0 });
    expect([await deliverPublished(), await deliver(keyed('m1', 'a')), ran]).toEqual([
      ['failed'],
      'processed',
      ['a'],
    ]);
  });

  test('gives the replacement a new idempotency key', async () => {
    const keys: unknown[] = [];
    const { ask, deliverPublished, deliver } = await withConflict({
      onRun: (_, key) => void keys.push(key),
    });
    await ask('accept-new');
    await deliverPublished();
    expect(keys).toEqual(['k', expect.stringMatching(/^k~[\da-f]{16}$/)]);
    expect(await deliver(keyed('m3', 'new', { own: '1' }))).toBe('duplicate');
  });

  test('runs each of two accepted messages with one key', async () => {
    const { ask, deliver, ran, deliverPublished, letters } = await withConflict();
    await deliver(keyed('m4', 'newer'));
    for (const id of ['letter-1', 'letter-2'])
      await ask('accept-new', { messageIds: new Set([id]) });
    expect(await deliverPublished()).toEqual(['processed', 'processed']);
    expect([ran, letters.kept().length]).toEqual([['old', 'new', 'newer'], 0]);
  });

  test('publishes to --topic even if the source topic is unknown', async () => {
    const { ask, letters, publisher, told } = await withConflict();
    const lost = { ...letters, topicOf: () => Promise.reject(new Error('the topic is deleted')) };
    expect(await ask('accept-new', { deadLetters: lost })).toEqual({
      accepted: 0,
      kept: 0,
      left: 1,
    });
    expect(told).toEqual([
      'left: its topic is not known, so name one with --topic: the topic is deleted',
    ]);
    await ask('accept-new', { deadLetters: lost, topic: 'other' });
    expect(publisher.published.map(({ topic }) => topic)).toEqual(['other']);
  });

  test('publishes even if the dedup record is gone', async () => {
    const { ask, deliverPublished } = await withConflict();
    const { clock } = manualSystem();
    const empty = memoryRecordStore<DedupRecord>(clock);
    expect(await ask('accept-new', { store: empty })).toEqual({ accepted: 1, kept: 0, left: 0 });
    expect(await empty.get(recordId)).toBeUndefined();
    expect(await deliverPublished()).toEqual(['conflict']);
  });

  test('runs the message once if two operators redrive concurrently', async () => {
    const { ask, ran, store, letters, deliverPublished } = await withConflict();
    let pulls = 0;
    const other = { ...letters, pull: async () => (++pulls === 1 ? letters.kept() : []) };
    let puts = 0;
    const slow: RecordStore<DedupRecord> = {
      get: store.get,
      async put(...args) {
        if (++puts === 1) await ask('accept-new', { deadLetters: other });
        return store.put(...args);
      },
    };
    await ask('accept-new', { store: slow });
    expect(await deliverPublished()).toEqual(['processed', 'duplicate']);
    expect([ran, puts]).toEqual([['old', 'new'], 1]);
  });
});
