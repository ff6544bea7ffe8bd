import { describe, expect, test } from 'vitest';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { hash } from '../../../src/shared/core/message.ts';
import type { Log } from '../../../src/shared/core/ports.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { draft, sequencing, upTo } from '../../support/setups/emulator-sequencing.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const manual = manualSystem();
const databases = await firestoreDatabases(manual.time);

/** Creates `count` sequenced outbox entries, and overwrites fields of the second entry. */
async function setUp(fields: object, count = 3) {
  const parts = sequencing(databases, manual);
  const down = { publish: () => Promise.reject(new ToolkitError('SERVICE_UNAVAILABLE', 'down')) };
  const { publish } = parts.sequencer({ publisher: down, topicOrder: 'strict' });
  await Promise.all(upTo(count).map((n) => publish(draft(`k${n}`))));
  await parts.db
    .doc(`ptk-outbox/${hash('s')}~${hash('k2')}`)
    .update({ keepBody: false, ...fields });
  const errors: [object, string][] = [];
  const log: Log = { ...silentLog, error: (...line) => void errors.push(line) };
  return { ...parts, errors, log };
}

const unpublishable: [string, object, string][] = [
  ['an object for a body', { 'message.data': { id: 17 } }, 'data is of type Object'],
  ['a number for a body', { 'message.data': 17 }, 'data is of type number'],
  [
    'an attribute that is null',
    { 'message.attributes.total': null },
    'attributes.total is of type null',
  ],
  [
    'an attribute that is a number',
    { 'message.attributes.total': 17 },
    'attributes.total is of type number',
  ],
  ['attributes that are a text', { 'message.attributes': 'a=1' }, 'attributes is of type string'],
  [
    'an ordering key that is a number',
    { 'message.orderingKey': 17 },
    'orderingKey is of type number',
  ],
  ['no message', { message: null }, 'the message is of type null'],
];

describe('an entry that can never be published', () => {
  test.each(unpublishable)(
    'with %s is marked dead, logged and replaced by a tombstone',
    async (_, fields, reason) => {
      const { relay, publisher, entry, errors, log } = await setUp(fields);
      expect(await relay({ log })()).toMatchObject({ published: 2, dead: 1, failed: 0 });
      expect(publisher.numbers()).toEqual([1, 2, 3]);
      expect(publisher.published[1]?.message).toMatchObject({
        data: new Uint8Array(),
        attributes: {
          'ptk-key': 'k2',
          'ptk-stream': 's',
          'ptk-seq': '2',
          'ptk-tombstone': 'refused',
        },
      });
      expect(await entry('k2')).toMatchObject({ state: 'dead', nextAttemptAt: null });
      expect(errors).toEqual([
        [
          expect.objectContaining({ stream: 's', seq: 2, reason: expect.stringContaining(reason) }),
          'entry can never be published',
        ],
      ]);
      expect(await relay()()).toMatchObject({ published: 0, dead: 0 });
    },
  );

  test('with an invalid topic is marked dead without a tombstone, and later entries follow', async () => {
    const { relay, publisher, entry } = await setUp({ topic: 17 });
    publisher.refusal = (topic) =>
      topic === 't' ? undefined : new ToolkitError('MALFORMED_MESSAGE', 'topic is of type number');
    expect(await relay()()).toMatchObject({ published: 2, dead: 1 });
    expect([publisher.numbers(), await entry('k2')]).toMatchObject([[1, 3], { state: 'dead' }]);
  });

  test('does not split the other entries into single requests', async () => {
    const { relay, publisher } = await setUp({ 'message.data': 17 }, 90);
    const requests: number[] = [];
    publisher.refusal = (_, messages) => void requests.push(messages.length);
    expect(await relay()()).toMatchObject({ published: 89, dead: 1 });
    expect(requests).toEqual([1, 1, 88]);
  });

  test.each(['MALFORMED_MESSAGE', 'MESSAGE_TOO_LARGE', 'REFUSED'] as const)(
    'is marked dead when the publisher throws %s',
    async (code) => {
      const { relay, publisher, entry } = await setUp({});
      publisher.refusal = (_, messages) =>
        messages.some(({ attributes, data }) => attributes['ptk-key'] === 'k2' && data.length > 0)
          ? new ToolkitError(code, 'no')
          : undefined;
      expect(await relay()()).toMatchObject({ published: 2, dead: 1 });
      expect([publisher.numbers(), await entry('k2')]).toMatchObject([
        [1, 2, 3],
        { state: 'dead' },
      ]);
    },
  );

  test('without a stream is marked dead, and the other due entries are published', async () => {
    const { relay, publisher, outbox, db, entries } = sequencing(databases, manual);
    const keys = ['a', 'b', 'c'];
    await db.runTransaction((transaction) =>
      outbox().add(
        transaction,
        keys.map((key) => ({ topic: 't', key, data: key })),
      ),
    );
    await db.doc(`ptk-outbox/~${hash('t ')}~${hash('b')}`).update({ 'message.data': { id: 17 } });
    expect(await relay()()).toMatchObject({ published: 2, dead: 1, failed: 0 });
    expect(publisher.published.map(({ message }) => `${message.data}`).sort()).toEqual(['a', 'c']);
    expect((await entries()).find(({ key }) => key === 'b')).toMatchObject({
      state: 'dead',
      nextAttemptAt: null,
    });
  });
});

test('in a stream without sequence numbers, a dead entry leaves no tombstone and blocks nothing', async () => {
  const { relay, publisher, outbox, db, entry } = sequencing(databases, manual);
  const drafts = ['a', 'b', 'c'].map((key) => ({ topic: 't', stream: 's', key, data: key }));
  await db.runTransaction((transaction) => outbox().add(transaction, drafts));
  await db.doc(`ptk-outbox/${hash('s')}~${hash('b')}`).update({ 'message.data': 17 });
  expect(await relay()()).toMatchObject({ published: 2, dead: 1 });
  expect(publisher.published.map(({ message }) => `${message.data}`)).toEqual(['a', 'c']);
  expect(await entry('b')).toMatchObject({ state: 'dead' });
});

test('a published entry is not marked dead if the store rejects marking it as published', async () => {
  const { relay, publisher, streams, entry } = await setUp({});
  const store = streams();
  const markPublished = () =>
    Promise.reject(new ToolkitError('REFUSED', 'the document is too large'));
  expect(await relay({ streams: { ...store, markPublished } })()).toMatchObject({
    dead: 0,
    failed: 1,
  });
  expect(publisher.published.filter(({ message }) => message.attributes['ptk-tombstone'])).toEqual(
    [],
  );
  expect(await entry('k1')).toMatchObject({ state: 'pending', attempts: 1 });
});

test('a string body stored by an earlier version is published unchanged', async () => {
  const { relay, publisher } = await setUp({ 'message.data': 'order 17' });
  expect(await relay()()).toMatchObject({ published: 3, dead: 0 });
  expect(publisher.published.map(({ message }) => message.data)).toEqual(
    ['k1', 'order 17', 'k3'].map((text) => Buffer.from(text)),
  );
});
