import { describe, expect, test } from 'vitest';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { StreamStore } from '../../../src/shared/outbox/store.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { draft, sequencing, upTo } from '../../support/setups/emulator-sequencing.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const setUp = () => sequencing(databases, system);
const down = new ToolkitError('SERVICE_UNAVAILABLE', 'down');

describe.concurrent('direct mode', () => {
  test('numbers and publishes, and writes no entries', async () => {
    const { sequencer, publisher, entries, counter } = setUp();
    const { publish } = sequencer({ mode: 'direct' });
    const given = await Promise.all(upTo(3).map((n) => publish(draft(`k${n}`))));
    expect(given.map(({ sequence, messageId }) => [sequence, messageId])).toEqual([
      [1, 'm1'],
      [2, 'm2'],
      [3, 'm3'],
    ]);
    expect(publisher.numbers()).toEqual([1, 2, 3]);
    expect([await entries(), await counter()]).toMatchObject([[], { next: 4, topic: 't' }]);
  });

  test('shares its counter with publishers in outbox mode', async () => {
    const { sequencer, client, streams } = setUp();
    const [direct, other] = [
      sequencer({ mode: 'direct' }),
      sequencer({ streams: streams(client()) }),
    ];
    const given = [
      await direct.publish(draft('a')),
      await other.publish(draft('b')),
      await direct.publish(draft('c')),
    ];
    expect(given.map(({ sequence }) => sequence)).toEqual([1, 2, 3]);
  });

  test.each(['answer-lost', 'fail-before'] as const)(
    'has no gaps or repeated sequence numbers despite the commit fault %s',
    async (kind) => {
      const { sequencer, publisher, failCommits, counter } = setUp();
      const { publish } = sequencer({ mode: 'direct' });
      await publish(draft('k1'));
      failCommits(kind, 1);
      expect(
        (await Promise.all([publish(draft('k2')), publish(draft('k3'))])).map(
          ({ sequence }) => sequence,
        ),
      ).toEqual([2, 3]);
      expect(publisher.numbers()).toEqual([1, 2, 3]);
      expect(await counter()).toMatchObject({ next: 4, rev: 2 });
    },
  );

  test.each([
    ['outbox', 2, [1, 3, 2]],
    ['direct', 4, [1, 3, 4]],
  ] as const)(
    'a lost commit response leaves a gap only if a direct publisher wrote next (%s)',
    async (mode, sequence, numbers) => {
      const { sequencer, publisher, client, streams } = setUp();
      const other = sequencer({ streams: streams(client()), mode });
      await other.publish(draft('k1'));
      const store = streams();
      let faults = 1;
      const lossy: StreamStore = {
        ...store,
        async append(...args) {
          const applied = await store.append(...args);
          if (faults-- <= 0) return applied;
          await other.publish(draft('k3'));
          throw new ToolkitError('STORE_UNAVAILABLE', 'the answer was lost');
        },
      };
      expect(
        await sequencer({ mode: 'direct', streams: lossy }).publish(draft('k2')),
      ).toMatchObject({ sequence });
      expect(publisher.numbers()).toEqual(numbers);
    },
  );

  test('a failed publish names the missing sequence number, and later messages are published', async () => {
    const { sequencer, publisher } = setUp();
    const { publish } = sequencer({ mode: 'direct' });
    publisher.refusal = (_, [message]) => (message?.orderingKey === 'b' ? down : undefined);
    const given = await Promise.allSettled(
      ['a', 'b', 'a'].map((orderingKey, index) => publish(draft(`k${index}`, { orderingKey }))),
    );
    expect(given).toEqual([
      { status: 'fulfilled', value: expect.objectContaining({ sequence: 1 }) },
      {
        status: 'rejected',
        reason: expect.objectContaining({
          code: 'SERVICE_UNAVAILABLE',
          message: expect.stringMatching(
            /^sequence number 2 of stream s \(epoch \d+\) is not published: down$/,
          ),
        }),
      },
      { status: 'fulfilled', value: expect.objectContaining({ sequence: 3 }) },
    ]);
    expect(publisher.numbers()).toEqual([1, 3]);
  });

  test('a rejected group is bisected, and a tombstone replaces the rejected message', async () => {
    const { sequencer, publisher } = setUp();
    const { publish } = sequencer({ mode: 'direct' });
    let requests = 0;
    publisher.refusal = (_, messages) => {
      requests += 1;
      const isMeant = messages.some(
        ({ attributes }) => attributes['ptk-key'] === 'k2' && !attributes['ptk-tombstone'],
      );
      return isMeant ? new ToolkitError('REFUSED', 'no') : undefined;
    };
    const given = await Promise.allSettled(upTo(3).map((n) => publish(draft(`k${n}`))));
    expect(given.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
    expect(given[1]).toMatchObject({
      reason: {
        code: 'REFUSED',
        message: expect.stringMatching(/^sequence number 2 of stream s /),
      },
    });
    expect(
      publisher.published.map(({ message: { attributes } }) => [
        attributes['ptk-seq'],
        attributes['ptk-tombstone'],
      ]),
    ).toEqual([
      ['1', undefined],
      ['2', 'refused'],
      ['3', undefined],
    ]);
    requests = 0;
    await Promise.allSettled(upTo(100).map((n) => publish(draft(`k${n}`))));
    expect(requests).toBeLessThanOrEqual(16);
  });

  test('rejects transactions and strict order, which both need a relay', async () => {
    const { sequencer, db } = setUp();
    const { publishWithin } = sequencer({ mode: 'direct' });
    await expect(db.runTransaction((tx) => publishWithin(tx, draft('k')))).rejects.toMatchObject({
      code: 'INVALID_SETTINGS',
    });
    expect(() => sequencer({ mode: 'direct', topicOrder: 'strict' })).toThrow(
      'topicOrder "strict" needs mode "outbox"',
    );
  });
});

describe.concurrent('sequencer options', () => {
  test('with strict order, only the relay publishes, and entries are due at once', async () => {
    const { sequencer, relay, publisher } = setUp();
    const { publish } = sequencer({ topicOrder: 'strict' });
    const given = await Promise.all(upTo(3).map((n) => publish(draft(`k${n}`))));
    expect(given.map(({ sequence, messageId }) => [sequence, messageId])).toEqual([
      [1, undefined],
      [2, undefined],
      [3, undefined],
    ]);
    expect(publisher.published).toEqual([]);
    expect(await relay()()).toMatchObject({ published: 3 });
    expect(publisher.numbers()).toEqual([1, 2, 3]);
  });

  test("the stream becomes the ordering key only with orderingKey: 'stream'", async () => {
    const { sequencer, db, publisher, relay } = setUp();
    const plain = sequencer();
    await plain.publish(draft('k1'));
    const { publish, publishWithin, flush } = sequencer({ orderingKey: 'stream' });
    await publish(draft('k2', { orderingKey: 'mine' }));
    await Promise.all([plain.flush(), flush()]);
    await db.runTransaction((tx) => publishWithin(tx, draft('k3')));
    await relay()();
    expect(publisher.published.map(({ message }) => message.orderingKey)).toEqual([
      undefined,
      's',
      's',
    ]);
  });

  test('with keepBodies, an entry keeps its body after the sequencer or the relay publishes', async () => {
    const { sequencer, db, relay, streams } = setUp();
    const { publish, publishWithin, flush } = sequencer({ keepBodies: true });
    const { epoch } = await publish(draft('k1'));
    await flush();
    await db.runTransaction((tx) => publishWithin(tx, draft('k2')));
    await relay()();
    const plain = sequencer();
    await plain.publish(draft('k3'));
    await plain.flush();
    const found = await Promise.all(upTo(4).map((seq) => streams().find('s', epoch, seq)));
    expect(
      found.map(
        (entry) => entry && [entry.key, entry.state, entry.message && `${entry.message.data}`],
      ),
    ).toEqual([
      ['k1', 'published', 'k1'],
      ['k2', 'published', 'k2'],
      ['k3', 'published', null],
      undefined,
    ]);
    expect(await streams().find('s', epoch + 1, 1)).toBeUndefined();
  });
});

describe.concurrent('closing a sequencer', () => {
  test('finishes and marks running publishes, and rejects later calls without numbering', async () => {
    const { sequencer, entries, counter } = setUp();
    const { publish, close } = sequencer();
    const early = Promise.all(upTo(3).map((n) => publish(draft(`k${n}`))));
    await close();
    expect((await early).map(({ sequence }) => sequence)).toEqual([1, 2, 3]);
    expect((await entries()).map(({ state }) => state)).toEqual([
      'published',
      'published',
      'published',
    ]);
    await expect(publish(draft('late'))).rejects.toMatchObject({ code: 'SERVICE_UNAVAILABLE' });
    expect(await counter()).toMatchObject({ next: 4 });
  });
});
