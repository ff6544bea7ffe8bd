import { describe, expect, test } from 'vitest';
import type { RedriveParts } from '../../../src/operator/redrive/redrive.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { redrivenStream } from '../support/emulator-redriven-stream.ts';

const databases = await firestoreDatabases();
const decided = { accepted: 1, kept: 0, left: 0 };

/**
 * Sets up a stream of two messages. The first blocked the stream and was skipped by an operator,
 * and the cause of its failure is now fixed.
 */
async function withSkipped() {
  const broken = new Set(['k1']);
  const stream = redrivenStream(databases, broken);
  await stream.publish('k1', 'k2');
  const [first, ...others] = stream.publisher.published.splice(0);
  if (!first) throw new Error('nothing is published');
  stream.publisher.published.push(first);
  expect(await stream.deliver()).toEqual(['parked']);
  await stream.skip(1);
  stream.publisher.published.push(...others);
  expect(await stream.deliver()).toEqual(['processed']);
  broken.clear();
  return { ...stream, first };
}

describe('redrive of a message that its stream has skipped', () => {
  test('runs the message once, with the next sequence number and its original identity', async () => {
    const { redrive, publisher, deliver, ran, told, first } = await withSkipped();
    expect(await redrive()).toEqual(decided);
    expect(told).toEqual(['accepted, as sequence number 3 of stream s']);
    const { attributes } = first.message;
    expect(publisher.published.map(({ message }) => message.attributes)).toEqual([
      {
        ...attributes,
        'ptk-former-id': expect.stringContaining(`${first.messageId} keyed projects/test/`),
        'ptk-former-seq': `${attributes['ptk-epoch']} 1 projects/test/subscriptions/test`,
        'ptk-seq': '3',
        'ptk-origin-id': first.messageId,
      },
    ]);
    expect([await deliver(), ran]).toEqual([['processed'], ['k2', 'k1']]);
    publisher.published.push(first);
    expect([await deliver(), ran.length]).toEqual([['skipped'], 2]);
  });

  test.each(['before it is published', 'once it is published', 'before the ack'])(
    'that is killed %s and repeated uses one sequence number and runs the message once',
    async (point) => {
      const { redrive, publisher, letters, deliver, ran, counter } = await withSkipped();
      const killed = () => Promise.reject(new Error('killed'));
      const dying: Partial<RedriveParts> =
        {
          'before it is published': { publisher: { publish: killed } },
          'once it is published': {
            publisher: {
              publish: (...args: Parameters<typeof publisher.publish>) =>
                publisher.publish(...args).then(killed),
            },
          },
          'before the ack': { deadLetters: { ...letters, ack: killed } },
        }[point] ?? {};
      await expect(redrive(dying)).rejects.toThrow('killed');
      expect(await redrive()).toEqual(decided);
      await deliver();
      expect([ran, (await counter())?.next]).toEqual([['k2', 'k1'], 4]);
    },
  );

  test('by two concurrent operators uses one sequence number', async () => {
    const { redrive, letters, deliver, ran, counter } = await withSkipped();
    const [letter] = letters.kept();
    const box = () => {
      let pulls = 0;
      return { ...letters, pull: async () => (pulls++ === 0 && letter ? [letter] : []) };
    };
    expect(
      await Promise.all([redrive({ deadLetters: box() }), redrive({ deadLetters: box() })]),
    ).toEqual([decided, decided]);
    await deliver();
    expect([ran, (await counter())?.next]).toEqual([['k2', 'k1'], 4]);
  });

  test('that the topic rejects keeps the dead letter, leaves no gap, and can be repeated', async () => {
    const { redrive, publisher, deliver, ran, told } = await withSkipped();
    publisher.refusal = (_, [message]) =>
      message?.data.length ? new ToolkitError('REFUSED', 'it does not fit the schema') : undefined;
    expect(await redrive()).toEqual({ accepted: 0, kept: 0, left: 1 });
    expect([told, await deliver()]).toEqual([['left: it does not fit the schema'], ['tombstone']]);
    publisher.refusal = () => undefined;
    expect(await redrive()).toEqual(decided);
    expect([told.at(-1), await deliver(), ran]).toEqual([
      'accepted, as sequence number 4 of stream s',
      ['processed'],
      ['k2', 'k1'],
    ]);
  });

  test('to another topic drops the sequence number, and says so', async () => {
    const { redrive, publisher, told, counter } = await withSkipped();
    expect(await redrive({ topic: 'other' })).toEqual(decided);
    expect(told).toEqual([
      expect.stringMatching(
        /^accepted, without its sequence number: stream s is numbered for topic .*, not other: /,
      ),
    ]);
    expect([
      publisher.published[0]?.message.attributes['ptk-stream'],
      (await counter())?.next,
    ]).toEqual([undefined, 3]);
  });

  test('drops the sequence number if the stream has no counter here, and creates no counter', async () => {
    const { redrive, letters, told, counter, publisher } = redrivenStream(databases, new Set());
    const place = { 'ptk-stream': 's', 'ptk-seq': '1', 'ptk-epoch': '1' };
    const why = {
      'ptk-dead-reason': 'skipped',
      'ptk-dead-source': 'projects/test/subscriptions/test',
    };
    await letters.topic.publish('dead', [
      { data: Buffer.from('a'), attributes: { 'ptk-key': 'k', ...place, ...why } },
    ]);
    expect(await redrive()).toEqual(decided);
    expect([told, await counter()]).toEqual([
      ['accepted, without its sequence number: stream s has no counter here'],
      undefined,
    ]);
    expect(Object.keys(publisher.published[0]?.message.attributes ?? {})).toEqual([
      'ptk-key',
      'ptk-origin-id',
      'ptk-former-seq',
      'ptk-former-stream',
    ]);
  });
});

test('redrive keeps the original order of several messages of a stream', async () => {
  const broken = new Set(['k1', 'k2', 'k3']);
  const { publish, publisher, deliver, skip, redrive, letters, ran } = redrivenStream(
    databases,
    broken,
  );
  await publish('k1', 'k2', 'k3');
  for (const [index, message] of publisher.published.splice(0).entries()) {
    publisher.published.push(message);
    await deliver();
    await skip(index + 1);
  }
  broken.clear();
  await redrive({
    deadLetters: { ...letters, pull: async (most) => (await letters.pull(most)).toReversed() },
  });
  expect([await deliver(), ran]).toEqual([
    ['processed', 'processed', 'processed'],
    ['k1', 'k2', 'k3'],
  ]);
});
