import { Timestamp } from '@google-cloud/firestore';
import { describe, expect, test } from 'vitest';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import type { RecordingPublisher } from '../../support/fakes/recording-publisher.ts';
import { draft, sequencing, upTo } from '../../support/setups/emulator-sequencing.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const manual = manualSystem();
const databases = await firestoreDatabases(manual.time);
const down = new ToolkitError('SERVICE_UNAVAILABLE', 'down');
const refused = new ToolkitError('REFUSED', 'invalid argument');

const handoffMs = 30_000;

/** Adds `abandoned`, which simulates a publisher that assigns sequence numbers and then dies. */
function setUp() {
  const parts = sequencing(databases, manual);
  const abandoned = async (...drafts: ReturnType<typeof draft>[]) => {
    const { publish } = parts.sequencer({ publisher: { publish: () => Promise.reject(down) } });
    return Promise.all(drafts.map(publish));
  };
  return { ...parts, abandoned };
}

const keys = ({ published }: RecordingPublisher) =>
  published.map(({ message }) => message.attributes['ptk-key']);

describe('relay on firestore', () => {
  test('publishes a dead publisher’s entries in order, after handoffMs and not before', async () => {
    const { abandoned, relay, publisher, entry, db } = setUp();
    const [first] = await abandoned(
      draft('k1', { attributes: { colour: 'red' }, orderingKey: 'o' }),
      draft('k2'),
      draft('k3'),
    );
    await manual.time.advance(handoffMs - 1);
    expect(await relay()()).toMatchObject({ published: 0 });
    await manual.time.advance(1);
    expect(await relay()()).toMatchObject({ published: 3 });
    expect(publisher.numbers()).toEqual([1, 2, 3]);
    const attributes = {
      'ptk-key': 'k1',
      'ptk-stream': 's',
      'ptk-seq': '1',
      'ptk-epoch': `${first?.epoch}`,
      colour: 'red',
    };
    expect(publisher.published[0]).toMatchObject({
      topic: 't',
      message: { data: Buffer.from('k1'), attributes, orderingKey: 'o' },
    });
    const nowMs = manual.clock.nowMs();
    const stub = {
      state: 'published',
      message: null,
      messageId: 'm1',
      expireAt: Timestamp.fromMillis(nowMs + 691_200_000),
    };
    expect(await entry('k1')).toMatchObject(stub);
    expect(await entry('k1')).not.toHaveProperty('nextAttemptAt');
    const [lease] = (await db.collection('ptk-relays').get()).docs;
    expect(lease?.id).toBe('043a718774c572bd8a25adbeb1bfcd5c0256ae11cecf9f9c3f925d0e52beaf89');
    expect(lease?.data()).toMatchObject({ runId: '', leaseMs: 30_000 });
    expect(await relay()()).toMatchObject({ published: 0 });
  });

  test('publishes a stream’s later entries together with a due entry', async () => {
    const { abandoned, relay, publisher } = setUp();
    await abandoned(draft('k1'));
    await manual.time.advance(10_000);
    await abandoned(draft('k2'));
    await manual.time.advance(handoffMs - 10_000);
    await relay()();
    expect(publisher.numbers()).toEqual([1, 2]);
  });

  test('publishes 250 entries in order, 100 per request', async () => {
    const { abandoned, relay, publisher } = setUp();
    const requests: number[] = [];
    publisher.refusal = (_, messages) => void requests.push(messages.length);
    await abandoned(...upTo(250).map((n) => draft(`k${n}`)));
    await manual.time.advance(handoffMs);
    expect(await relay()()).toMatchObject({ published: 250 });
    expect(requests).toEqual([100, 100, 50]);
    expect(publisher.numbers()).toEqual(upTo(250));
  });

  test('a pass without a signal starts no publish after 30 s, and releases the stream', async () => {
    const { abandoned, relay, publisher } = setUp();
    await abandoned(...upTo(350).map((n) => draft(`k${n}`)));
    await manual.time.advance(handoffMs);
    const slow = {
      async publish(...args: Parameters<typeof publisher.publish>) {
        await manual.time.advance(15_000);
        return publisher.publish(...args);
      },
    };
    expect(await relay({ publisher: slow })()).toMatchObject({ published: 200 });
    expect(
      await relay({ publisher: slow })({ signal: new AbortController().signal }),
    ).toMatchObject({ published: 150 });
    expect(publisher.numbers()).toEqual(upTo(350));
  });

  test('after an interrupted pass, the next pass starts with the remaining streams', async () => {
    const { sequencer, relay, streams, publisher } = setUp();
    const { publish } = sequencer({ topicOrder: 'strict' });
    const all = upTo(20).map((n) => `s${n + 10}`);
    const fill = (key: string) => Promise.all(all.map((stream) => publish(draft(key, { stream }))));
    await fill('k1');
    let stop = new AbortController();
    publisher.refusal = () => void stop.abort();
    const store = streams();
    const asked: (string | undefined)[] = [];
    const dueStreams: typeof store.dueStreams = (nowMs, after) => {
      asked.push(after);
      return store.dueStreams(nowMs, after);
    };
    const pass = relay({ streams: { ...store, dueStreams } });
    await pass({ signal: stop.signal });
    await fill('k2');
    stop = new AbortController();
    await pass();
    expect(asked).toEqual([undefined, 's26', undefined]);
    expect(publisher.published).toHaveLength(40);
  });

  test('keeps sequence order across ordering keys, with one ordering key per request', async () => {
    const { abandoned, relay, publisher } = setUp();
    const requests: number[] = [];
    publisher.refusal = (_, messages) => void requests.push(messages.length);
    await abandoned(
      ...['o', 'o', 'p', 'o'].map((orderingKey, index) => draft(`k${index + 1}`, { orderingKey })),
    );
    await manual.time.advance(handoffMs);
    await relay()();
    expect(requests).toEqual([2, 1, 1]);
    expect(publisher.numbers()).toEqual([1, 2, 3, 4]);
  });

  test('a publisher’s retry gets the same sequence number, and the message id once relayed', async () => {
    const { abandoned, sequencer, relay, publisher } = setUp();
    const [left] = await abandoned(draft('k1'));
    expect(await sequencer().publish(draft('k1'))).toEqual(left);
    await manual.time.advance(handoffMs);
    await relay()();
    expect(await sequencer().publish(draft('k1'))).toEqual({ ...left, messageId: 'm1' });
    expect(publisher.numbers()).toEqual([1]);
  });
});

describe('relay on firestore: a topic that fails', () => {
  test('backs off for 1 s, then 2 s, and later entries of the stream wait', async () => {
    const { abandoned, relay, publisher, entry } = setUp();
    await abandoned(draft('k1'), draft('k2'), draft('k3'));
    publisher.refusal = () => down;
    await manual.time.advance(handoffMs);
    for (const [attempts, waitMs] of [
      [1, 1_000],
      [2, 2_000],
    ] as const) {
      expect(await relay()()).toMatchObject({ published: 0 });
      expect(await entry('k1')).toMatchObject({
        attempts,
        nextAttemptAt: Timestamp.fromMillis(manual.clock.nowMs() + waitMs),
      });
      await manual.time.advance(waitMs - 1);
      await relay()();
      expect(await entry('k1')).toMatchObject({ attempts });
      await manual.time.advance(1);
    }
    publisher.refusal = () => undefined;
    expect(await relay()()).toMatchObject({ published: 3 });
    expect(publisher.numbers()).toEqual([1, 2, 3]);
  });

  test('blocks no other stream, even with a large backlog', async () => {
    const { abandoned, relay, publisher } = setUp();
    await abandoned(...upTo(301).map((n) => draft(`k${n}`, { topic: 'down' })));
    await manual.time.advance(1);
    await abandoned(draft('k', { stream: 'other' }));
    publisher.refusal = (topic) => (topic === 'down' ? down : undefined);
    await manual.time.advance(handoffMs);
    expect(await relay()()).toMatchObject({ published: 1 });
    expect(publisher.numbers('other')).toEqual([1]);
  });
});

describe('relay on firestore: a message that is refused', () => {
  const refusing = (publisher: RecordingPublisher, key: string) => {
    publisher.refusal = (_, messages) =>
      messages.some(
        ({ attributes }) =>
          attributes['ptk-key'] === key && attributes['ptk-tombstone'] === undefined,
      )
        ? refused
        : undefined;
  };

  test('is marked dead and replaced by a tombstone, and later entries follow', async () => {
    const { abandoned, relay, publisher, entry } = setUp();
    const [, second] = await abandoned(
      draft('k1'),
      draft('k2', { attributes: { colour: 'red' } }),
      draft('k3'),
    );
    refusing(publisher, 'k2');
    await manual.time.advance(handoffMs);
    expect(await relay()()).toMatchObject({ published: 2 });
    expect(publisher.numbers()).toEqual([1, 2, 3]);
    const place = { 'ptk-stream': 's', 'ptk-seq': '2', 'ptk-epoch': `${second?.epoch}` };
    expect(publisher.published[1]).toEqual({
      topic: 't',
      messageId: 'm2',
      message: {
        data: new Uint8Array(),
        attributes: { ...place, colour: 'red', 'ptk-key': 'k2', 'ptk-tombstone': 'refused' },
      },
    });
    expect(await entry('k2')).toMatchObject({ state: 'dead', seq: 2 });
    expect(await entry('k3')).toMatchObject({ state: 'published' });
    expect(await relay()()).toMatchObject({ published: 0 });
  });

  test.each([1, 50, 100])(
    'is found by bisection at position %d of 100, with few requests and the order kept',
    async (n) => {
      const { abandoned, relay, publisher, streams, entry } = setUp();
      await abandoned(...upTo(100).map((one) => draft(`k${one}`)));
      refusing(publisher, `k${n}`);
      let requests = 0;
      const counted = {
        publish(...args: Parameters<typeof publisher.publish>) {
          requests += 1;
          return publisher.publish(...args);
        },
      };
      const store = streams();
      let read = 0;
      const pending: typeof store.pending = async (...args) => {
        const found = await store.pending(...args);
        read += found.length;
        return found;
      };
      await manual.time.advance(handoffMs);
      expect(await relay({ publisher: counted, streams: { ...store, pending } })()).toMatchObject({
        published: 99,
        dead: 1,
      });
      expect(publisher.numbers()).toEqual(upTo(100));
      expect([requests <= 16, read]).toEqual([true, 100]);
      expect(await entry(`k${n}`)).toMatchObject({ state: 'dead' });
    },
  );

  test('is marked dead even if its tombstone is rejected too, and later entries follow', async () => {
    const { abandoned, relay, publisher, entry } = setUp();
    await abandoned(draft('k1'), draft('k2'));
    publisher.refusal = (_, messages) =>
      messages.some(({ attributes }) => attributes['ptk-key'] === 'k1') ? refused : undefined;
    await manual.time.advance(handoffMs);
    expect(await relay()()).toMatchObject({ published: 1, dead: 1 });
    expect([await entry('k1'), publisher.numbers()]).toMatchObject([{ state: 'dead' }, [2]]);
  });

  test('fails a later publish of the same key with REFUSED', async () => {
    const { abandoned, sequencer, relay, publisher, db } = setUp();
    await abandoned(draft('k1'), draft('k2'));
    refusing(publisher, 'k1');
    await manual.time.advance(handoffMs);
    await relay()();
    const why = {
      code: 'REFUSED',
      message:
        'topic t permanently rejected sequence number 1 of stream s; fix the message and use a new key',
    };
    const [again, other] = await Promise.allSettled([
      sequencer().publish(draft('k1')),
      sequencer().publish(draft('k2')),
    ]);
    expect([again, other]).toMatchObject([{ reason: why }, { value: { sequence: 2 } }]);
    await expect(
      db.runTransaction((tx) => sequencer().publishWithin(tx, draft('k1'))),
    ).rejects.toMatchObject(why);
  });

  test('waits, and holds only its own stream, while its tombstone cannot be published', async () => {
    const { abandoned, relay, publisher, entry } = setUp();
    await abandoned(draft('k1'), draft('k2'));
    await manual.time.advance(1);
    await abandoned(draft('k', { stream: 'other' }));
    publisher.refusal = (_, [message]) =>
      message?.attributes['ptk-stream'] === 'other'
        ? undefined
        : message?.attributes['ptk-tombstone']
          ? down
          : refused;
    await manual.time.advance(handoffMs);
    expect(await relay()()).toMatchObject({ published: 1 });
    expect(await entry('k1')).toMatchObject({ state: 'pending', attempts: 1 });
    refusing(publisher, 'k1');
    await manual.time.advance(1_000);
    expect(await relay()()).toMatchObject({ published: 1 });
    expect(keys(publisher)).toEqual(['k', 'k1', 'k2']);
    expect(publisher.numbers('s')).toEqual([1, 2]);
  });
});
