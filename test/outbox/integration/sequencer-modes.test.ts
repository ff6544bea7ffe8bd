import { describe, expect, test } from 'vitest';
import { createSequencer } from '../../../src/low-level/sequencer.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { draft, sequencing, upTo } from '../../support/setups/emulator-sequencing.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const setUp = () => sequencing(databases, system);

describe.concurrent('the mode of a sequencer', () => {
  test.each(['direct', 'Compact', '', 1])('is refused if it is %j', (mode) => {
    const create = () => createSequencer({ ...setUp().parts, mode: mode as never });
    expect(create).toThrow(expect.objectContaining({ code: 'INVALID_SETTINGS' }));
    expect(create).toThrow(/createSequencer: mode is .*; it must be outbox or compact/);
  });

  test('compact is refused with strict order, which needs a relay', () => {
    expect(() => setUp().sequencer({ mode: 'compact', topicOrder: 'strict' })).toThrow(
      'topicOrder "strict" needs mode "outbox"',
    );
  });
});

describe.concurrent('a stored counter with a run id, whose numbers have no entries', () => {
  const epoch = 1_767_225_600_000;
  async function withCounter() {
    const parts = setUp();
    await parts.db
      .doc('ptk-streams/s')
      .set({ v: 1, next: 4, epoch, rev: 3, topic: 't', runId: 'r' });
    return parts;
  }

  test.each(['outbox', 'compact'] as const)('continues in mode %s', async (mode) => {
    const { sequencer, publisher, counter } = await withCounter();
    const { publish, close } = sequencer({ mode });
    expect(await publish(draft('k4'))).toMatchObject({ epoch, sequence: 4 });
    expect(await publish(draft('k5'))).toMatchObject({ epoch, sequence: 5 });
    expect(await publish(draft('k4'))).toMatchObject({ epoch, sequence: 4 });
    await close();
    expect([publisher.numbers(), await counter()]).toMatchObject([[4, 5], { epoch, next: 6 }]);
  });

  test('continues in a transaction', async () => {
    const { sequencer, db, relay, publisher, counter } = await withCounter();
    await db.runTransaction((tx) => sequencer().publishWithin(tx, draft('k4')));
    await relay()();
    expect([publisher.numbers(), await counter()]).toMatchObject([[4], { epoch, next: 5 }]);
  });
});

test('a rejected group of 100 is bisected in few requests, and a tombstone replaces the rejected message', async () => {
  const { sequencer, publisher } = setUp();
  const { publish, close } = sequencer();
  let requests = 0;
  publisher.refusal = (_, messages) => {
    requests += 1;
    const isMeant = messages.some(
      ({ attributes }) => attributes['ptk-key'] === 'k2' && !attributes['ptk-tombstone'],
    );
    return isMeant ? new ToolkitError('REFUSED', 'no') : undefined;
  };
  const given = await Promise.allSettled(upTo(100).map((n) => publish(draft(`k${n}`))));
  await close();
  expect(given.filter(({ status }) => status === 'rejected')).toMatchObject([
    {
      reason: {
        code: 'REFUSED',
        message: expect.stringMatching(/^sequence number 2 of stream s /),
      },
    },
  ]);
  const sent = publisher.published.map(({ message }) => message.attributes);
  expect(sent.filter((one) => one['ptk-tombstone'])).toMatchObject([
    { 'ptk-seq': '2', 'ptk-tombstone': 'refused' },
  ]);
  expect(publisher.numbers().toSorted((a, b) => a - b)).toEqual(upTo(100));
  expect(requests).toBeLessThanOrEqual(16);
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
