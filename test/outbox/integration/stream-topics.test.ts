import { describe, expect, test } from 'vitest';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { draft, sequencing, upTo } from '../../support/setups/emulator-sequencing.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const setUp = () => sequencing(databases, system);
const other = (stream = 's', to = 'u') => ({
  code: 'MALFORMED_MESSAGE',
  message: `stream ${stream} is numbered for topic t, not ${to}: a stream has one topic in the whole database, so give this one another name, such as ${stream}@${to.split('/').at(-1)}`,
});

describe.concurrent('the topic of a stream', () => {
  test('is fixed by the first message, and every process rejects another topic before numbering', async () => {
    const { sequencer, publisher, client, streams, counter } = setUp();
    const [one, two] = [sequencer(), sequencer({ streams: streams(client()) })];
    expect(await one.publish(draft('k1'))).toMatchObject({ sequence: 1 });
    await expect(one.publish(draft('k2', { topic: 'u' }))).rejects.toMatchObject(other());
    await expect(two.publish(draft('k3', { topic: 'u' }))).rejects.toMatchObject(other());
    expect(await two.publish(draft('k4'))).toMatchObject({ sequence: 2 });
    expect([await counter(), publisher.numbers()]).toEqual([
      expect.objectContaining({ next: 3, topic: 't' }),
      [1, 2],
    ]);
  });

  test('is set by the first message of a group, and only messages for other topics fail', async () => {
    const { sequencer } = setUp();
    const { publish } = sequencer();
    const topics = ['t', 'u', 't'];
    const given = await Promise.allSettled(
      topics.map((topic, index) => publish(draft(`k${index}`, { topic }))),
    );
    expect(given).toEqual([
      { status: 'fulfilled', value: expect.objectContaining({ sequence: 1 }) },
      { status: 'rejected', reason: expect.objectContaining(other()) },
      { status: 'fulfilled', value: expect.objectContaining({ sequence: 2 }) },
    ]);
  });

  test.each(['outbox', 'compact'] as const)(
    'is set by the publisher that commits first, in mode %s',
    async (mode) => {
      const { sequencer, client, streams } = setUp();
      const [rival, store] = [sequencer({ mode }), streams(client())];
      let race: Promise<unknown> | undefined;
      const append: typeof store.append = async (...call) => {
        race ??= rival.publish(draft('first'));
        await race;
        return store.append(...call);
      };
      const { publish } = sequencer({ mode, streams: { ...store, append } });
      const given = ['u', 't'].map((topic) => publish(draft(topic, { topic })));
      expect(await Promise.allSettled(given)).toEqual([
        { status: 'rejected', reason: expect.objectContaining(other()) },
        { status: 'fulfilled', value: expect.objectContaining({ sequence: 2 }) },
      ]);
    },
  );

  test('may be given by its short name or its full one', async () => {
    const { sequencer } = setUp();
    const { publish } = sequencer();
    await publish(draft('k1'));
    expect(await publish(draft('k2', { topic: 'projects/p/topics/t' }))).toMatchObject({
      sequence: 2,
    });
    const elsewhere = 'projects/p/topics/not-t';
    await expect(publish(draft('k3', { topic: elsewhere }))).rejects.toMatchObject(
      other('s', elsewhere),
    );
  });

  test('is added to a counter without a topic by the next publish', async () => {
    const { sequencer, db, counter } = setUp();
    await db.doc('ptk-streams/s').set({ next: 8, epoch: 5, rev: 7 });
    expect(await sequencer().publish(draft('k'))).toMatchObject({ sequence: 8, epoch: 5 });
    expect(await counter()).toEqual({ v: 1, next: 9, epoch: 5, rev: 8, topic: 't' });
  });

  test('is neither set nor checked by a message sent through a delay topic', async () => {
    const { sequencer, counter } = setUp();
    const { publish } = sequencer();
    const delayed = { topic: 'later', delayMs: 60_000 };
    expect(await publish(draft('k1', delayed))).toMatchObject({ sequence: 1 });
    expect(await counter()).not.toHaveProperty('topic');
    expect(await publish(draft('k2'))).toMatchObject({ sequence: 2 });
    expect(await publish(draft('k3', delayed))).toMatchObject({ sequence: 3 });
    await expect(publish(draft('k4', { topic: 'later' }))).rejects.toMatchObject(
      other('s', 'later'),
    );
  });

  test('is neither set nor checked by outbox messages without sequence numbers', async () => {
    const { outbox, db, counter } = setUp();
    const add = (key: string, topic: string) =>
      db.runTransaction((tx) => outbox().add(tx, draft(key, { topic })));
    for (const [key, topic] of [
      ['k1', 'u'],
      ['k2', 't'],
    ] as const)
      await add(key, topic);
    expect(await counter()).toEqual({
      v: 1,
      next: 3,
      epoch: expect.any(Number),
      rev: 2,
      isPlain: true,
    });
  });
});

describe.concurrent('a stream', () => {
  const why = (text: string) => ({
    code: 'MALFORMED_MESSAGE',
    message: `stream s ${text}; use another stream`,
  });

  test('with sequence numbers rejects an unnumbered message, which would leave a gap', async () => {
    const { sequencer, outbox, db, counter } = setUp();
    await sequencer().publish(draft('k1'));
    const adding = db.runTransaction((tx) => outbox().add(tx, draft('k2')));
    await expect(adding).rejects.toMatchObject(
      why('is numbered, and a message without a sequence number would leave a gap in it'),
    );
    expect(await counter()).toMatchObject({ next: 2 });
  });

  test('without sequence numbers rejects a numbered message', async () => {
    const { sequencer, outbox, db, counter } = setUp();
    await db.runTransaction((tx) => outbox().add(tx, draft('k1')));
    const refused = why(
      'has messages without sequence numbers, which would be gaps before this message',
    );
    await expect(sequencer().publish(draft('k2'))).rejects.toMatchObject(refused);
    await expect(
      db.runTransaction((tx) => sequencer().publishWithin(tx, draft('k2'))),
    ).rejects.toMatchObject(refused);
    expect(await counter()).toMatchObject({ next: 2 });
  });
});

describe.concurrent('a counter that was edited by hand', () => {
  test.each([
    ['next is 0', { next: 0 }, 'next is 0, but must be a positive integer'],
    ['next is a fraction', { next: 1.5 }, 'next is 1.5, but must be a positive integer'],
    ['next is a text', { next: '7' }, 'next is a string, but must be a positive integer'],
    ['next is gone', { next: undefined }, 'next is missing, but must be a positive integer'],
    [
      'the epoch is a text',
      { epoch: '5' },
      'epoch is a string, but must be a non-negative integer',
    ],
    ['rev is negative', { rev: -1 }, 'rev is -1, but must be a non-negative integer'],
    ['the topic is a number', { topic: 7 }, 'topic is 7, but must be a non-empty string'],
  ])(
    'so that %s is RECORD_UNREADABLE, which names the document, and nothing is numbered',
    async (_, edit, why) => {
      const { sequencer, db, entries } = setUp();
      const fields = Object.entries({ next: 7, epoch: 5, rev: 6, ...edit }).filter(
        ([, value]) => value !== undefined,
      );
      await db.doc('ptk-streams/s').set(Object.fromEntries(fields));
      await expect(sequencer().publish(draft('k'))).rejects.toMatchObject({
        code: 'RECORD_UNREADABLE',
        message: `the document ptk-streams/s is not a valid stream counter: ${why}`,
      });
      expect(await entries()).toEqual([]);
    },
  );

  test('to a higher value continues from that value', async () => {
    const { sequencer, db } = setUp();
    const { publish } = sequencer();
    await publish(draft('k1'));
    await db.doc('ptk-streams/s').update({ next: 10 });
    expect(await publish(draft('k2'))).toMatchObject({ sequence: 10 });
  });

  test('to a lower value is rejected by a running publisher until the counter is deleted', async () => {
    const { sequencer, db } = setUp();
    const { publish } = sequencer();
    const [first] = await Promise.all(upTo(5).map((n) => publish(draft(`k${n}`))));
    await db.doc('ptk-streams/s').update({ next: 2 });
    for (const key of ['k6', 'k7'])
      await expect(publish(draft(key))).rejects.toMatchObject({ code: 'RECORD_UNREADABLE' });
    await db.doc('ptk-streams/s').delete();
    const after = await publish(draft('k8'));
    expect(after.sequence).toBe(1);
    expect(after.epoch).toBeGreaterThan(first?.epoch ?? 0);
  });

  test('to a lower value makes a new publisher reuse sequence numbers', async () => {
    const { sequencer, db, publisher } = setUp();
    await sequencer().publish(draft('k1'));
    await sequencer().publish(draft('k2'));
    await db.doc('ptk-streams/s').update({ next: 2 });
    expect(await sequencer().publish(draft('k3'))).toMatchObject({ sequence: 2 });
    expect(publisher.numbers()).toEqual([1, 2, 2]);
  });
});
