import { describe, expect, test } from 'vitest';
import { header, rowOf } from '../../../src/cli/redrive/table.ts';
import { type ErrorCode, ToolkitError } from '../../../src/shared/core/errors.ts';
import { dataFingerprintOf } from '../../../src/shared/core/message.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { Redrive } from '../../../src/shared/dedup/redrive.ts';
import type { DeadLetterMessage } from '../../../src/shared/failures/redrive/subscription.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { keyed, recordId, redriving, withConflict } from '../support/memory-redriving.ts';

describe('redrive --as keep-old', () => {
  test('discards the dead letter without running the message', async () => {
    const { ask, ran, letters, publisher, store, told } = await withConflict();
    const before = await store.get(recordId);
    expect(await ask('keep-old')).toEqual({ accepted: 0, kept: 1, left: 0 });
    expect([letters.kept(), publisher.published, ran, told]).toEqual([
      [],
      [],
      ['old'],
      ['dropped'],
    ]);
    expect((await store.get(recordId))?.record).toEqual(before?.record);
  });

  const withFailed = async () => {
    const onRun = () => {
      throw new Error('down');
    };
    const all = redriving({ maxAttempts: 1, onRun });
    await all.deliver(keyed('m1', 'never handled'));
    if (all.letters.kept().length === 0) await all.deliver(keyed('m1', 'never handled'));
    return all;
  };

  test('leaves a message that failed every attempt', async () => {
    const { ask, letters, told } = await withFailed();
    expect(await ask('keep-old')).toEqual({ accepted: 0, kept: 0, left: 1 });
    expect([letters.kept().length, told]).toEqual([
      1,
      [expect.stringMatching(/^left: it was never handled/)],
    ]);
  });

  test.each([{ namesUnhandled: true }, { messageIds: new Set(['m1']) }])(
    'discards an unhandled message if explicitly selected: %o',
    async (named) => {
      const { ask, letters, told } = await withFailed();
      expect(await ask('keep-old', named)).toEqual({ accepted: 0, kept: 0, left: 0, dropped: 1 });
      expect([letters.kept(), told]).toEqual([[], ['dropped']]);
    },
  );
});

describe('redrive', () => {
  test.each<Redrive>(['accept-new', 'keep-old'])(
    '--as %s leaves a dead letter whose message is running',
    async (as) => {
      const { ask, store, letters, told } = await withConflict();
      const stored = await store.get(recordId);
      if (!stored) throw new Error('nothing is stored');
      const fingerprint = dataFingerprintOf(keyed('m2', 'new'));
      const running: DedupRecord = {
        ...stored.record,
        fingerprint,
        rev: 9,
        state: 'running',
        leaseMs: 2_500,
      };
      await store.put(recordId, running, stored.version, 'forever');
      expect(await ask(as)).toEqual({ accepted: 0, kept: 0, left: 1 });
      expect(told).toEqual(['left: busy, a run holds the key for up to 3 s']);
      expect(letters.kept()).toHaveLength(1);
      expect(letters.released()).toBe(1);
    },
  );

  test('leaves and reports dead letters without a source', async () => {
    const { ask, letters, told } = redriving();
    const evidence = {
      consumer: 'c',
      keyHash: 'a'.repeat(64),
      fingerprint: 'f',
      stored: 's',
      firstSeenAt: 'then',
    };
    const strays: Record<string, string>[] = [
      {},
      { 'ptk-dead-reason': 'malformed', 'ptk-dead-detail': JSON.stringify(evidence) },
      { 'ptk-dead-reason': 'conflict' },
      { 'ptk-dead-reason': 'conflict', 'ptk-dead-detail': 'other work is done under this key' },
      { 'ptk-dead-reason': 'conflict', 'ptk-dead-detail': 'null' },
      {
        'ptk-dead-reason': 'conflict',
        'ptk-dead-detail': JSON.stringify({ ...evidence, keyHash: '../x' }),
      },
      {
        'ptk-dead-reason': 'abandoned',
        'ptk-dead-detail': JSON.stringify({ ...evidence, consumer: '' }),
      },
      {
        'ptk-dead-reason': 'abandoned',
        'ptk-dead-detail': JSON.stringify({ ...evidence, stored: 7 }),
      },
    ];
    await letters.topic.publish(
      'dead',
      strays.map((attributes) => ({ data: Buffer.from('x'), attributes })),
    );
    expect(await ask('accept-new')).toEqual({ accepted: 0, kept: 0, left: 8 });
    const why =
      'left: its topic is not known, so name one with --topic: the dead letter does not name its source';
    expect([told, letters.released()]).toEqual([strays.map(() => why), 8]);
  });

  test('leaves a dead letter whose dedup record has an unknown format', async () => {
    const { ask, store, told } = await withConflict();
    const stored = await store.get(recordId);
    if (!stored) throw new Error('nothing is stored');
    await store.put(recordId, { ...stored.record, v: 2 as 1 }, stored.version, 'forever');
    expect(await ask('accept-new')).toEqual({ accepted: 0, kept: 0, left: 1 });
    expect(told).toEqual(['left: its dedup record is unreadable: format 2']);
  });

  test('leaves a dead letter on RECORD_UNREADABLE, and fails if the store is down', async () => {
    const { ask, store, told } = await withConflict();
    const failing = (code: ErrorCode) => ({
      ...store,
      get: () => Promise.reject(new ToolkitError(code, 'it is a list')),
    });
    expect(await ask('keep-old', { store: failing('RECORD_UNREADABLE') })).toEqual({
      accepted: 0,
      kept: 0,
      left: 1,
    });
    expect(told).toEqual(['left: it is a list']);
    await expect(ask('keep-old', { store: failing('STORE_UNAVAILABLE') })).rejects.toThrow(
      'it is a list',
    );
  });

  test('leaves a dead letter that the topic rejects, and continues with the rest', async () => {
    const { ask, deliver, publisher, told, letters } = await withConflict();
    await deliver(testMessage({ messageId: 'm5', data: 'a', attributes: { 'ptk-key': 'other' } }));
    await deliver(testMessage({ messageId: 'm6', data: 'b', attributes: { 'ptk-key': 'other' } }));
    publisher.refusal = (_, [message]) =>
      message?.attributes['ptk-key'] === 'k'
        ? new ToolkitError('REFUSED', 'it does not fit the schema')
        : undefined;
    expect(await ask('accept-new')).toEqual({ accepted: 1, kept: 0, left: 1 });
    expect([told, letters.kept().length]).toEqual([
      ['left: it does not fit the schema', 'accepted'],
      1,
    ]);
  });

  test('reports busy if its message starts to run concurrently', async () => {
    const { ask, store, told, publisher } = await withConflict();
    let puts = 0;
    const raced: typeof store = {
      get: store.get,
      async put(key, record, expected, keepMs) {
        if (++puts === 1)
          await store.put(
            key,
            { ...record, runId: 'other', state: 'running', leaseMs: 900 },
            expected,
            keepMs,
          );
        return store.put(key, record, expected, keepMs);
      },
    };
    expect(await ask('accept-new', { store: raced })).toEqual({ accepted: 0, kept: 0, left: 1 });
    expect([told, publisher.published, puts]).toEqual([
      ['left: busy, a run holds the key for up to 1 s'],
      [],
      1,
    ]);
  });

  test('processes a redelivered dead letter once, and settles its latest ack id', async () => {
    const { ask, letters, deliver, told } = await withConflict();
    await deliver(testMessage({ messageId: 'm5' }));
    const given = letters.kept();
    await letters.topic.publish('dead', [{ data: Buffer.from(''), attributes: {} }]);
    const [stray] = letters.kept().filter((letter) => !given.includes(letter));
    if (!stray) throw new Error('there is no stray');
    let pulls = 0;
    const acked: string[] = [];
    const released: string[] = [];
    const again = {
      ...letters,
      pull: async () =>
        [
          [...given, stray],
          [...given, stray].map((letter) => ({ ...letter, ackId: `${letter.ackId} again` })),
        ][pulls++] ?? [],
      ack: async ({ ackId }: DeadLetterMessage) => void acked.push(ackId),
      release: async (left: readonly DeadLetterMessage[]) =>
        void released.push(...left.map(({ ackId }) => ackId)),
    };
    expect(await ask('keep-old', { deadLetters: again })).toEqual({
      accepted: 0,
      kept: 1,
      left: 1,
    });
    const strayFate = 'left: there is no earlier result to keep; --as accept-new sends it again';
    expect([told, acked, released, pulls]).toEqual([
      ['dropped', strayFate],
      ['letter-1', 'letter-1 again'],
      ['letter-2 again'],
      3,
    ]);
  });

  test.each([
    [{ messageIds: new Set(['letter-2']) }, 1],
    [{ messageIds: new Set(['m2', 'm3']) }, 2],
    [{ messageIds: new Set(['none']) }, 0],
    [{ limit: 2 }, 2],
    [{ limit: 3 }, 3],
  ])('with the selection %j processes %i dead letters', async (which, kept) => {
    const { ask, deliver, letters } = await withConflict();
    for (const id of ['m3', 'm4']) await deliver(keyed(id, `new ${id}`));
    expect(await ask('keep-old', which)).toEqual({ accepted: 0, kept, left: 3 - kept });
    expect([letters.kept().length, letters.released()]).toEqual([3 - kept, 3 - kept]);
  });

  test.each([
    ['accept-new', 'would be accepted'],
    ['keep-old', 'would be dropped'],
  ] as const)('--as %s --dry-run changes nothing', async (as, fate) => {
    const { ask, store, letters, publisher, told } = await withConflict();
    const before = await store.get(recordId);
    expect(await ask(as, { dryRun: true })).toEqual({ accepted: 0, kept: 0, left: 1 });
    expect([told, publisher.published, letters.kept().length]).toEqual([[fate], [], 1]);
    expect(await store.get(recordId)).toEqual(before);
  });
});

test('a table row shows no payload, and replaces control characters', async () => {
  const { ask } = await withConflict();
  const lines: string[] = [];
  await ask('keep-old', {
    dryRun: true,
    report: (found, fate) => void lines.push(rowOf({ ...found, key: 'k\u001b[2J\u202e€' }, fate)),
  });
  expect(header).toBe(
    'message id            consumer                  key                               its content   stored        first seen                outcome',
  );
  expect(lines).toEqual([
    expect.stringMatching(
      /^letter-1 {14}c {25}k\uFFFD\[2J\uFFFD€ {27}[\da-f]{11}… {2}[\da-f]{11}… {2}2026-01-01T00:00:00.000Z {2}would be dropped$/,
    ),
  ]);
});
