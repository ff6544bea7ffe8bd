import { describe, expect, test } from 'vitest';
import type { OutgoingMessage } from '../../../src/shared/core/message.ts';
import { givenUp } from '../../support/data/given-up-messages.ts';
import { keyed, recordId, redriving, withConflict } from '../support/memory-redriving.ts';

const first = { 'ptk-origin-time': '2026-01-01T00:00:00.000Z' };

describe('redrive of a message that Pub/Sub dead-lettered', () => {
  test('republishes to the source topic with the original publish time', async () => {
    const { ask, letters, publisher, told } = redriving();
    await letters.topic.publish('dead', [
      givenUp('a', { 'ptk-key': 'k', own: '1', googclient_schemaname: 's' }),
    ]);
    expect(await ask('accept-new')).toEqual({ accepted: 1, kept: 0, left: 0 });
    const attributes = { 'ptk-key': 'k', own: '1', 'ptk-origin-id': 'letter-1', ...first };
    expect(publisher.published).toEqual([
      {
        topic: 'projects/test/topics/source',
        messageId: 'm1',
        message: { data: Buffer.from('a'), attributes },
      },
    ]);
    expect([told, letters.kept()]).toEqual([['accepted'], []]);
  });

  test.each([
    ['test', 'test'],
    ['projects/test/subscriptions/test', ''],
  ])('finds the topic if the source subscription is named %s', async (subscription, project) => {
    const { ask, letters, publisher } = redriving();
    const message = givenUp('a');
    const named = {
      CloudPubSubDeadLetterSourceSubscription: subscription,
      CloudPubSubDeadLetterSourceSubscriptionProject: project,
    };
    await letters.topic.publish('dead', [
      { ...message, attributes: { ...message.attributes, ...named } },
    ]);
    await ask('accept-new');
    expect(publisher.published.map(({ topic }) => topic)).toEqual(['projects/test/topics/source']);
  });

  test('assigns a missing key, so that a second redrive is a duplicate', async () => {
    const { ask, letters, ran, deliverPublished } = redriving();
    await letters.topic.publish('dead', [givenUp('a')]);
    const ack = () => Promise.reject(new Error('killed'));
    await expect(ask('accept-new', { deadLetters: { ...letters, ack } })).rejects.toThrow('killed');
    expect(await ask('accept-new')).toEqual({ accepted: 1, kept: 0, left: 0 });
    expect([await deliverPublished(), ran]).toEqual([['processed', 'duplicate'], ['a']]);
  });

  test('republishes a since completed message, which the consumer acks as a duplicate', async () => {
    const { ask, letters, ran, deliver, deliverPublished } = redriving();
    await letters.topic.publish('dead', [givenUp('a', { 'ptk-key': 'k' })]);
    await deliver(keyed('m9', 'a'));
    await ask('accept-new', { recordOf: () => recordId });
    expect([await deliverPublished(), ran, letters.kept()]).toEqual([['duplicate'], ['a'], []]);
  });

  test('resets the attempts if the consumer is known', async () => {
    let failures = 2;
    const onRun = () => {
      if (failures-- > 0) throw new Error('not yet');
    };
    const { ask, letters, ran, deliver, deliverPublished } = redriving({ maxAttempts: 2, onRun });
    expect(await deliver(keyed('m1', 'a'))).toBe('failed');
    await letters.topic.publish('dead', [givenUp('a', { 'ptk-key': 'k' })]);
    expect(await ask('accept-new', { recordOf: () => recordId })).toEqual({
      accepted: 1,
      kept: 0,
      left: 0,
    });
    // Without the reset, this second failure would be the last.
    expect([await deliverPublished(), ran]).toEqual([['failed'], []]);
  });

  test('keeps the sequence number', async () => {
    const { ask, letters, publisher } = redriving();
    const place = { 'ptk-stream': 's', 'ptk-seq': '7', 'ptk-epoch': '1' };
    await letters.topic.publish('dead', [givenUp('a', { 'ptk-key': 'k', ...place })]);
    await ask('accept-new');
    expect(publisher.published[0]?.message.attributes).toMatchObject(place);
  });

  test('counts its delay from the first publication', async () => {
    const { ask, letters, publisher } = redriving();
    await letters.topic.publish('dead', [
      givenUp('a', { 'ptk-key': 'k', 'ptk-delay-ms': '60000' }),
    ]);
    await ask('accept-new');
    const { 'ptk-deliver-at': deliverAt, 'ptk-delay-ms': delayMs } =
      publisher.published[0]?.message.attributes ?? {};
    expect([deliverAt, delayMs]).toEqual(['2026-01-01T00:01:00.000Z', undefined]);
  });

  test('keeps the original due time', async () => {
    const { ask, letters, publisher } = redriving();
    const counted = {
      'ptk-deliver-at': '2026-01-01T00:01:00.000Z',
      'ptk-delay-from': '2026-01-01T00:00:00.000Z',
    };
    await letters.topic.publish('dead', [
      givenUp('a', { 'ptk-key': 'k', ...counted }),
      givenUp('b', { 'ptk-key': 'l', 'ptk-deliver-at': 'PT2M' }),
    ]);
    await ask('accept-new');
    const due = publisher.published.map(({ message: { attributes } }) => [
      attributes['ptk-deliver-at'],
      attributes['ptk-delay-from'],
    ]);
    expect(due).toEqual([
      ['2026-01-01T00:01:00.000Z', undefined],
      ['2026-01-01T00:02:00.000Z', undefined],
    ]);
  });

  test('with --as keep-old leaves the dead letter', async () => {
    const { ask, letters, told } = redriving();
    await letters.topic.publish('dead', [givenUp('a')]);
    expect(await ask('keep-old')).toEqual({ accepted: 0, kept: 0, left: 1 });
    expect(told).toEqual([
      'left: there is no earlier result to keep; --as accept-new sends it again',
    ]);
  });
});

describe('redrive', () => {
  const task = {
    v: 1,
    source: 'projects/test/subscriptions/test',
    key: 'k',
    instruction: 'now',
    hop: 1,
    dueAtMs: 1,
    scheduledForMs: 1,
  };
  const payload = { id: 'aa', bytes: 1, sha256: 'bb' };
  const dead = (
    reason: string,
    more: Readonly<Record<string, string>> = {},
    data = 'x',
  ): OutgoingMessage => ({
    data: Buffer.from(data),
    attributes: {
      'ptk-key': 'k',
      'ptk-dead-reason': reason,
      'ptk-dead-source': 'projects/test/subscriptions/test',
      ...more,
    },
  });

  test.each<[string, OutgoingMessage, RegExp]>([
    [
      'a tombstone for a skipped sequence number',
      dead('skipped', {
        'ptk-tombstone': 'conflict',
        'ptk-stream': 's',
        'ptk-seq': '1',
        'ptk-epoch': '1',
      }),
      /^left: it is a tombstone for a sequence number, and holds no message$/,
    ],
    [
      'a task whose message could not be read',
      dead(
        'payloadMissing',
        { 'ptk-origin-id': 'a'.repeat(64) },
        JSON.stringify({ ...task, payload }),
      ),
      /^left: the dead letter holds a task instead of its message, and the payload aa of 1 bytes is missing or corrupted$/,
    ],
    [
      'a truncated message',
      dead('tooLarge', { 'ptk-dead-detail': 'cut, as no topic takes it: attribute values; why' }),
      /^left: it was truncated: cut, as no topic takes it: attribute values; why$/,
    ],
    [
      'a conflict whose message lost attributes',
      dead('conflict', {
        'ptk-dead-detail': `cut, as the letter has no room for them: attributes; ${JSON.stringify({ consumer: 'c', keyHash: 'a'.repeat(64), fingerprint: 'f', stored: 's', firstSeenAt: 'then' })}`,
      }),
      /^left: it was truncated: cut, as the letter has no room for them: attributes; /,
    ],
  ])('leaves the dead letter of %s, and reports why', async (_, message, why) => {
    const { ask, letters, publisher, told } = redriving();
    await letters.topic.publish('dead', [message]);
    expect(await ask('accept-new')).toEqual({ accepted: 0, kept: 0, left: 1 });
    expect([told, publisher.published]).toEqual([[expect.stringMatching(why)], []]);
  });

  test('does not loop on a message that is dead-lettered again during the run', async () => {
    const { ask, letters, told, publisher } = redriving();
    await letters.topic.publish('dead', [dead('malformed')]);
    const dying = {
      publish: async (topic: string, messages: readonly OutgoingMessage[]) => {
        await letters.topic.publish('dead', [dead('malformed')]);
        return publisher.publish(topic, messages);
      },
    };
    expect(await ask('accept-new', { publisher: dying })).toEqual({
      accepted: 1,
      kept: 0,
      left: 1,
    });
    expect(told).toEqual([
      'accepted',
      'left: it was sent again just now, and is a dead letter once more',
    ]);
  });

  test('assigns distinct keys to two invalid push bodies', async () => {
    const { ask, letters, publisher } = redriving();
    const stray = { 'ptk-key': '/none', 'ptk-origin-id': 'none', 'ptk-dead-source': '' };
    await letters.topic.publish('dead', [dead('malformed', stray), dead('malformed', stray)]);
    await ask('accept-new', { topic: 'named' });
    expect(publisher.published.map(({ message }) => message.attributes['ptk-key'])).toEqual([
      '/letter-1',
      '/letter-2',
    ]);
  });

  test('asks for the topic of a subscription once', async () => {
    const { ask, letters } = redriving();
    await letters.topic.publish('dead', [givenUp('a'), givenUp('b')]);
    const asked: string[] = [];
    const topicOf = async (source: string) => `topic-${asked.push(source)}`;
    await ask('accept-new', { deadLetters: { ...letters, topicOf } });
    expect(asked).toEqual(['projects/test/subscriptions/test']);
  });

  test('republishes the selected dead letters, and nacks the others', async () => {
    const { ask, letters, publisher } = await withConflict();
    await letters.topic.publish('dead', [givenUp('a')]);
    const isChosen = ({ reason }: { readonly reason: string }) => reason === 'deliveries';
    expect(await ask('accept-new', { isChosen })).toEqual({ accepted: 1, kept: 0, left: 1 });
    expect([
      publisher.published.map(({ message }) => Buffer.from(message.data).toString()),
      letters.released(),
    ]).toEqual([['a'], 1]);
  });
});
