import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import type { ConnectOptions, SubscribeOptions, Toolkit } from '../../src/connect/api.ts';
import { connect } from '../../src/connect/connect.ts';
import { manualTime } from '../../src/entry/emulator.ts';
import { keyFingerprint } from '../../src/entry/keys.ts';
import type { Delivered } from '../../src/runtime/context/message.ts';
import { readProblems } from '../../src/shared/diagnosis/read-problems.ts';
import { readStream } from '../../src/shared/diagnosis/read-stream.ts';
import { silentLog } from '../../src/testing/doubles.ts';
import { connections } from '../support/connected.ts';
import { databaseOptions, onPostgres, type Project } from '../support/database-under-test.ts';
import { patientSystem } from '../support/patient-system.ts';
import { dropSchemas, schemaOf, testPool } from '../support/postgres-schemas.ts';
import { storeUnderTest } from '../support/store-under-test.ts';
import { storedIn } from '../support/stored-rows.ts';
import { newProjectId } from '../support/unique-names.ts';

// The run on Firestore uses Postgres too. This hook runs after the connections have closed.
afterAll(dropSchemas);
const time = manualTime();
const { connected, emulator } = connections({ time });
const [minute, hour, day] = [60_000, 3_600_000, 86_400_000];

/** Services of one project, each with its own database. */
function world() {
  const projectId = newProjectId();
  const errors: string[] = [];
  const log = { ...silentLog, error: (_: object, text: string) => void errors.push(text) };
  const all: Toolkit[] = [];
  const service = async (name: string, options: ConnectOptions = {}, isPostgres = onPostgres) => {
    const own = `${projectId}-${name}`;
    const firestore = isPostgres
      ? undefined
      : (await connected({ projectId: own, relay: false, database: undefined })).firestore;
    const database = firestore ? { firestore, database: undefined } : databaseOptions(own, true);
    const ptk = await connected({ projectId, log, ...database, ...options });
    all.push(ptk);
    return { ptk, database: { projectId: own, firestore } as Project };
  };
  const pass = async (ms: number, steps = 1) => {
    await all[0]?.settled();
    for (let step = 0; step < steps; step++) {
      await emulator().time.advance(ms / steps);
      await all[0]?.settled();
    }
  };
  return { service, pass, errors };
}

async function subscribe(ptk: Toolkit, options: SubscribeOptions = {}, name = 'billing') {
  const got: string[] = [];
  const failing = new Set<string>();
  const handle = (message: Delivered) => {
    if (failing.has(message.text())) throw new Error('down');
    got.push(message.text());
  };
  await ptk.subscribe(name, handle, { topic: 'orders', ...options });
  return { got, failing };
}

async function publish(ptk: Toolkit, ...texts: string[]) {
  for (const text of texts) await ptk.publish('orders', { stream: 's', key: text, text });
}

async function deadLetters(ptk: Toolkit) {
  const found: string[] = [];
  for await (const { key, reason } of ptk.deadLetters.list()) found.push(`${key} ${reason}`);
  return found.sort();
}

/** Copies records, by default a publisher's. @returns a function that puts the copy back */
async function backUp({ projectId, firestore }: Project, names = ['streams', 'outbox']) {
  if (onPostgres) {
    const tables = names.map((name) => `${schemaOf(projectId)}.${name}`);
    for (const table of tables)
      await testPool().query(`create table ${table}_copy as table ${table}`);
    return async () => {
      for (const table of tables)
        await testPool().query(`delete from ${table}; insert into ${table} table ${table}_copy`);
    };
  }
  const read = async () =>
    (await Promise.all(names.map((name) => firestore.collection(`ptk-${name}`).get()))).flatMap(
      ({ docs }) => docs,
    );
  const copy = await read();
  return async () => {
    for (const { ref } of await read()) await ref.delete();
    for (const document of copy) await document.ref.set(document.data());
  };
}

describe('a subscription with its own database that is added later', () => {
  async function joined(prepare: (shop: Toolkit) => Promise<unknown>) {
    const { service, pass } = world();
    const [shop, billing] = [(await service('shop')).ptk, (await service('billing')).ptk];
    await publish(shop, 'old');
    await prepare(shop);
    await pass(hour);
    const { got } = await subscribe(billing);
    await pass(minute);
    await publish(shop, 'new');
    await pass(0);
    return { got, pass, billing };
  }
  const delayed = (shop: Toolkit, delayMs: number) =>
    shop.publish('orders', { stream: 's', id: 'charge', text: 'charge', delayMs });

  test('joins a running stream at once', async () => {
    expect((await joined(async () => {})).got).toEqual(['new']);
  });

  test('waits for an earlier message that is still delayed', async () => {
    const { got, pass, billing } = await joined((shop) => delayed(shop, 2 * hour));
    await pass(2 * hour, 4);
    expect([got, await deadLetters(billing)]).toEqual([['charge', 'new'], []]);
  });

  test('waits for an earlier message that was rescheduled to later', async () => {
    const { got, pass } = await joined(async (shop) => {
      await delayed(shop, minute);
      await shop.delays.reschedule('charge', { delayMs: 3 * hour });
    });
    await pass(3 * hour, 4);
    expect(got).toEqual(['charge', 'new']);
  });

  test('does not wait for an earlier message that was cancelled', async () => {
    const { got } = await joined(async (shop) => {
      await delayed(shop, 30 * day);
      await shop.delays.cancel('charge');
    });
    expect(got).toEqual(['new']);
  });
});

test("a filter that splits another service's stream is reported once", async () => {
  const { service, pass, errors } = world();
  const [shop, billing] = [(await service('shop')).ptk, (await service('billing')).ptk];
  await shop.pubsub.createTopic('orders');
  await shop.pubsub.createSubscription('orders', 'billing', { filter: 'attributes.type = "paid"' });
  await subscribe(billing);
  await pass(minute);
  for (const stream of ['s', 't'])
    for (const type of ['placed', 'paid'])
      await shop.publish('orders', { stream, text: type, attributes: { type } });
  await pass(2 * hour, 6);
  expect(errors).toEqual([expect.stringContaining('subscribe without a filter')]);
});

describe('two publishers of one stream name', () => {
  test.each([0, minute])('are ordered separately, if they start %i ms apart', async (apartMs) => {
    const { service, pass } = world();
    const [shop, payments] = [await service('shop'), await service('payments')];
    const billing = await service('billing');
    const { got, failing } = await subscribe(billing.ptk, { retry: { attempts: 1 } });
    await pass(minute);
    failing.add('shop 2');
    await publish(shop.ptk, 'shop 1', 'shop 2', 'shop 3');
    await pass(apartMs);
    await publish(payments.ptk, 'payments 1');
    await payments.ptk.publish('orders', { stream: 's', id: 'x', text: 'cancelled', delayMs: day });
    await publish(payments.ptk, 'payments 3');
    await payments.ptk.delays.cancel('x');
    await pass(0);
    expect(got).toEqual(['shop 1', 'payments 1', 'payments 3']);

    failing.clear();
    await billing.ptk.streams.resume('billing', 's');
    await pass(0);
    expect([got.slice(3), await deadLetters(billing.ptk)]).toEqual([['shop 2', 'shop 3'], []]);
  });
});

describe('one stream name on two topics', () => {
  const message = (text: string) => ({ stream: 's', key: text, text });
  const ways = {
    publish: (ptk: Toolkit, topic: string, text: string) => ptk.publish(topic, message(text)),
    'a transaction': (ptk: Toolkit, topic: string, text: string) =>
      ptk.transaction((transaction) => ptk.publish(topic, message(text), { transaction })),
    'a delay': (ptk: Toolkit, topic: string, text: string) =>
      ptk.publish(topic, { ...message(text), delayMs: 1_000 }),
  };

  test.each(Object.entries(ways))(
    'is ordered on each, also under the same keys, by %s',
    async (_, send) => {
      const { service, pass } = world();
      const { ptk } = await service('shop');
      const [orders, invoices] = [
        await subscribe(ptk),
        await subscribe(ptk, { topic: 'invoices' }, 'books'),
      ];
      await pass(minute);
      for (const text of ['a', 'b'])
        await Promise.all(['orders', 'invoices'].map((topic) => send(ptk, topic, text)));
      expect(await send(ptk, 'invoices', 'b')).toMatchObject({ sequence: 2 });
      await pass(minute);
      expect([orders.got, invoices.got]).toEqual([
        ['a', 'b'],
        ['a', 'b'],
      ]);
    },
  );

  test('lets a handler send in the stream of its message', async () => {
    const { service, pass } = world();
    const { ptk } = await service('shop');
    await ptk.subscribe(
      'billing',
      async ({ stream, text }, { send }) =>
        void (await send({ topic: 'invoices', stream, text: text() })),
      { topic: 'orders', transaction: true },
    );
    const { got } = await subscribe(ptk, { topic: 'invoices' }, 'books');
    await pass(minute);
    await publish(ptk, 'a', 'b');
    await pass(0);
    expect(got).toEqual(['a', 'b']);
  });
});

describe.each([false, true])(
  "after the publisher's database is restored, with transaction: %s",
  (transaction) => {
    /** The backup has the message `a`. The publisher keeps running. */
    async function restored(
      lost: readonly string[] | ((shop: Toolkit) => Promise<void>),
      fails?: string,
    ) {
      const { service, pass } = world();
      const [shop, billing] = [await service('shop'), await service('billing')];
      const { got, failing } = await subscribe(billing.ptk, {
        transaction,
        retry: { attempts: 1 },
      });
      if (fails) failing.add(fails);
      await pass(minute);
      await publish(shop.ptk, 'a');
      await shop.ptk.flush();
      const restore = await backUp(shop.database);
      await pass(minute);
      await (typeof lost === 'function' ? lost(shop.ptk) : publish(shop.ptk, ...lost));
      await pass(hour);
      await restore();
      const { projectId } = billing.database;
      return { shop: shop.ptk, billing: billing.ptk, projectId, got, failing, pass };
    }

    test('new messages follow the rolled-back ones in order', async () => {
      const { shop, billing, got, pass } = await restored(['b', 'c']);
      await publish(shop, 'x', 'y', 'z');
      await pass(minute);
      expect([got, await deadLetters(billing)]).toEqual([['a', 'b', 'c', 'x', 'y', 'z'], []]);
    });

    test('later messages do not overtake a delayed first message', async () => {
      const { shop, billing, got, pass } = await restored(['b', 'c']);
      await shop.publish('orders', { stream: 's', text: 'x', delayMs: hour });
      await publish(shop, 'y', 'z');
      await pass(30 * minute, 2);
      expect([got, await billing.streams.blocked()]).toEqual([['a', 'b', 'c'], []]);
      await pass(hour, 4);
      expect([got.slice(3), await deadLetters(billing)]).toEqual([['x', 'y', 'z'], []]);
    });

    test('a rolled-back message that is still parked does not show a gap', async () => {
      const { shop, billing, got, pass } = await restored(async (before) => {
        await publish(before, 'b');
        await before.publish('orders', { stream: 's', text: 'c', delayMs: day });
        await publish(before, 'd', 'e');
      });
      const status = () => billing.streams.status('billing', 's');
      await publish(shop, 'x');
      await pass(0);
      expect(await status()).toMatchObject({ parked: 2, diagnosis: { cause: 'done' } });
      await pass(20 * minute, 4);
      expect([got, await deadLetters(billing)]).toEqual([
        ['a', 'b', 'x'],
        ['d sequenceReused', 'e sequenceReused'],
      ]);
    });

    test('a new message at the position of a rolled-back one does not wait for a periodic sweep', async () => {
      const { shop, got, pass } = await restored(async (before) => {
        await publish(before, 'b');
        await before.publish('orders', { stream: 's', text: 'c', delayMs: day });
        await publish(before, 'd');
      });
      await publish(shop, 'x');
      await shop.publish('orders', { stream: 's', text: 'y', delayMs: 5_000 });
      await publish(shop, 'z');
      await pass(20_000, 4);
      expect(got).toEqual(['a', 'b', 'x', 'y', 'z']);
    });

    test('a gap before a new message is reported behind a rolled-back one', async () => {
      const { shop, billing, pass } = await restored(async (before) => {
        await publish(before, 'b');
        await before.publish('orders', { stream: 's', text: 'c', delayMs: day });
        await publish(before, 'd');
      });
      await publish(shop, 'x');
      for (const text of ['y', 'z'])
        await shop.publish('orders', { stream: 's', text, delayMs: hour });
      await publish(shop, 'last');
      await pass(0);
      expect((await billing.streams.status('billing', 's')).diagnosis).toMatchObject({
        cause: 'announced-delay',
        dueAtMs: expect.toSatisfy((ms: number) => ms < emulator().time.nowMs() + 2 * hour),
      });
    });

    test('a diagnosis that reads only rolled-back messages reports what it has not checked', async () => {
      const { shop, billing, projectId, pass } = await restored(async (before) => {
        await publish(before, 'b');
        await before.publish('orders', { stream: 's', text: 'c', delayMs: day });
        await publish(before, ...Array.from({ length: 55 }, (_, index) => `d${index}`));
      });
      const firestore = () => billing.firestore;
      const { store, close } = storeUnderTest({
        projectId,
        firestore,
        time,
        system: patientSystem,
      });
      onTestFinished(close);
      const sources = { store, clock: patientSystem.clock };
      const notChecked = async () =>
        [
          (await billing.streams.status('billing', 's')).diagnosis,
          (await readStream(sources, 'billing', 's')).diagnosis,
          await readProblems(sources),
        ].map((report) => report?.notChecked?.find(({ what }) => what.includes('parked'))?.why);
      await publish(shop, 'x');
      await pass(0);
      expect(await notChecked()).toEqual(
        ['rolled back', 'rolled back', 's of consumer billing'].map((text) =>
          expect.stringContaining(text),
        ),
      );
      await pass(20 * minute, 4);
      expect(await notChecked()).toEqual([undefined, undefined, undefined]);
    });

    test('an operator can skip a missing first message, which then is a dead letter', async () => {
      const { shop, billing, got, pass } = await restored(['b', 'c']);
      await shop.publish('orders', { stream: 's', key: 'x', text: 'x', delayMs: minute });
      await publish(shop, 'y', 'z');
      await shop.delays.reschedule('orders/x', { delayMs: hour });
      await pass(10 * minute);
      const { diagnosis } = await billing.streams.status('billing', 's');
      expect(diagnosis?.advice).toContain('skip sequence number 2 of stream s#restored');
      expect(await billing.streams.skip('billing', 's#restored', 3)).toMatchObject({
        kind: 'refused',
        reason: expect.stringContaining('wait for sequence number 2'),
      });
      expect(await billing.streams.skip('billing', 's#restored', 2)).toMatchObject({
        kind: 'done',
      });
      await pass(0);
      expect(got.slice(3)).toEqual(['y', 'z']);
      await pass(hour);
      expect([got.slice(3), await deadLetters(billing)]).toEqual([['y', 'z'], ['x skipped']]);
    });

    test('a message that is published again is a duplicate', async () => {
      const { shop, got, pass } = await restored(['b', 'c']);
      await publish(shop, 'c', 'x');
      await pass(minute);
      expect(got).toEqual(['a', 'b', 'c', 'x']);
    });

    test('new messages survive behind a blocked stream whose positions they share', async () => {
      const { shop, billing, got, failing, pass } = await restored(['b', 'c'], 'b');
      await publish(shop, 'x', 'y', 'z');
      await pass(10 * minute, 2);
      failing.clear();
      await billing.streams.resume('billing', 's');
      await pass(10 * minute, 5);
      expect([got, await deadLetters(billing)]).toEqual([['a', 'b', 'c', 'x', 'y', 'z'], []]);
    });

    test('a key that recurs with other data blocks the stream until it is resumed', async () => {
      const { shop, billing, got, pass } = await restored(['b']);
      await shop.publish('orders', { stream: 's', key: 'b', text: 'other data' });
      await publish(shop, 'x');
      await pass(10 * minute, 2);
      expect(await billing.streams.blocked()).toMatchObject([
        { blocked: { seq: 2, isRestore: true } },
      ]);
      expect(got).toEqual(['a', 'b']);
      await billing.streams.resume('billing', 's');
      await pass(0);
      expect([got, await deadLetters(billing)]).toEqual([['a', 'b', 'x'], ['b conflict']]);
    });

    test('a rolled-back key that recurs in another stream blocks that stream', async () => {
      const { shop, billing, got, pass } = await restored(['b']);
      await publish(shop, 'x');
      await pass(minute);
      await shop.publish('orders', { stream: 'other', key: 'b', text: 'other data' });
      await shop.publish('orders', { stream: 'other', key: 'y', text: 'y' });
      await pass(10 * minute, 2);
      expect(await billing.streams.blocked()).toMatchObject([
        { stream: 'other', blocked: { seq: 1, isRestore: true } },
      ]);
      expect(got).toEqual(['a', 'b', 'x']);
      await billing.streams.resume('billing', 'other');
      await pass(0);
      expect([got, await deadLetters(billing)]).toEqual([['a', 'b', 'x', 'y'], ['b conflict']]);
    });
  },
);

test.each([
  ['data', {}],
  ['keys', { fingerprint: keyFingerprint() }],
])(
  'a cancelled message that a restore brings back is no duplicate, comparing %s',
  async (_, options) => {
    const { service, pass } = world();
    const [shop, billing] = [await service('shop'), await service('billing')];
    const { got } = await subscribe(billing.ptk, options);
    const later = Array.from({ length: 21 }, (_, index) => `later ${index}`);
    await pass(minute);
    for (const [text, delayMs] of Object.entries({ handled: minute, cancelled: hour }))
      await shop.ptk.publish('orders', { stream: 's', id: text, key: text, text, delayMs });
    await publish(shop.ptk, ...later);
    await shop.ptk.flush();
    const restore = await backUp(shop.database, ['streams', 'outbox', 'delays']);
    await shop.ptk.delays.cancel('cancelled');
    await pass(2 * minute);
    await restore();
    for (const id of ['handled', 'cancelled'])
      expect(await shop.ptk.delays.reschedule(id, { delayMs: minute })).toBe('rescheduled');
    await pass(2 * minute);
    expect([got, await deadLetters(billing.ptk)]).toEqual([
      ['handled', ...later],
      ['cancelled sequenceReused'],
    ]);
  },
);

test('a publisher that moves to a database of the other kind blocks nobody', async () => {
  const { service, pass } = world();
  const [before, billing] = [await service('shop'), await service('billing')];
  const { got } = await subscribe(billing.ptk);
  await pass(minute);
  await publish(before.ptk, 'a', 'b');
  await pass(minute);
  await publish((await service('moved', {}, !onPostgres)).ptk, 'c', 'd', 'e');
  await pass(0);
  expect([got, await deadLetters(billing.ptk)]).toEqual([['a', 'b', 'c', 'd', 'e'], []]);
});

describe("after the subscriber's database is restored, one seek recovers", () => {
  const records = ['dedup', 'cursors', 'parked', 'consumers'];

  async function retained(shop: Toolkit) {
    const [topic] = await shop.pubsub.createTopic('orders');
    return (await topic.createSubscription('billing', { retainAckedMessages: true }))[0];
  }

  test('the messages that a running service waits for', async () => {
    const { service, pass } = world();
    const [shop, first] = [await service('shop'), await service('billing')];
    const subscription = await retained(shop.ptk);
    const start = new Date(emulator().time.nowMs());
    await subscribe(first.ptk);
    await pass(minute);
    await publish(shop.ptk, 'a');
    await pass(minute);
    const restore = await backUp(first.database, records);
    await publish(shop.ptk, 'b', 'c');
    await pass(hour);
    await first.ptk.close();
    await restore();
    const billing = (await service('billing')).ptk;
    const { got } = await subscribe(billing);
    await publish(shop.ptk, 'd');
    await pass(hour, 4);
    expect(got).toEqual([]);
    await subscription.seek(start);
    await pass(minute);
    expect([got, await deadLetters(billing)]).toEqual([['b', 'c', 'd'], []]);
  });

  test('a subscription that is newer than the backup, if the service starts afterwards', async () => {
    const { service, pass } = world();
    const [shop, first] = [await service('shop'), await service('billing')];
    const start = new Date(emulator().time.nowMs());
    const restore = await backUp(first.database, records);
    const subscription = await retained(shop.ptk);
    await subscribe(first.ptk);
    await pass(minute);
    await publish(shop.ptk, 'a', 'b');
    await pass(hour);
    await first.ptk.close();
    await restore();
    await publish(shop.ptk, 'c');
    await pass(hour);
    await subscription.seek(start);
    const billing = (await service('billing')).ptk;
    const { got } = await subscribe(billing);
    await pass(hour, 4);
    expect([got, await deadLetters(billing)]).toEqual([['a', 'b', 'c'], []]);
  });
});

// It writes a counter as 0.3.0 did.
if (!onPostgres)
  test('a stream continues after the restore of a backup that has no origin', async () => {
    const { service, pass } = world();
    const billing = await service('billing');
    const { got } = await subscribe(billing.ptk);
    const { ptk, database } = await service('shop');
    await pass(minute);
    const epoch = emulator().time.nowMs();
    const attributes = {
      'ptk-key': 'a',
      'ptk-stream': 's',
      'ptk-epoch': `${epoch}`,
      'ptk-seq': '1',
    };
    await ptk.pubsub.topic('orders').publishMessage({ data: Buffer.from('a'), attributes });
    await database.firestore?.doc('ptk-streams/s').set({ v: 1, next: 2, epoch, rev: 1 });
    await ptk.close();
    const restore = await backUp(database);
    for (const texts of [['b'], ['x', 'y']]) {
      await pass(hour);
      await restore();
      await database.firestore?.doc('ptk-relays/ptk-origin').delete();
      const upgraded = (await service('shop')).ptk;
      await publish(upgraded, ...texts);
      await upgraded.close();
    }
    await pass(minute);
    expect([got, await deadLetters(billing.ptk)]).toEqual([['a', 'b', 'x', 'y'], []]);
  });

test("with onNewEpoch: 'follow', a newer epoch does not wait for a gap in the older", async () => {
  const { service, pass } = world();
  const [shop, billing] = [await service('shop'), await service('billing')];
  const { got } = await subscribe(billing.ptk, { fifo: { onNewEpoch: 'follow' } });
  await pass(minute);
  await publish(shop.ptk, 'other');
  await shop.ptk.flush();
  await pass(minute);
  const restore = await backUp(shop.database);
  const send = (text: string, delayMs = 0) =>
    shop.ptk.publish('orders', { stream: 't', key: text, text, ...(delayMs && { delayMs }) });
  for (const [text, delayMs] of [['a'], ['late', 20 * day], ['b']] as const)
    await send(text, delayMs);
  await pass(hour);
  await restore();
  await send('x');
  await pass(0);
  expect(got).toEqual(['other', 'a', 'x']);
  await pass(2 * hour, 4);
  expect(await deadLetters(billing.ptk)).toEqual(['b oldEpoch']);
});

test('a recurring key blocks a stream whose name has changed in a restore', async () => {
  const { service, pass } = world();
  const [shop, billing] = [await service('shop'), await service('billing')];
  const { got } = await subscribe(billing.ptk);
  await pass(minute);
  await shop.ptk.publish('invoices', { stream: 'other', text: 'before the backup' });
  await pass(minute);
  const restore = await backUp(shop.database);
  await publish(shop.ptk, 'paid');
  await pass(hour);
  await restore();
  await shop.ptk.publish('invoices', { stream: 's', text: 'takes the name' });
  await shop.ptk.publish('orders', { stream: 's', key: 'paid', text: 'other data' });
  await publish(shop.ptk, 'sent');
  await pass(minute);
  expect(got).toEqual(['paid']);
  await billing.ptk.streams.resume('billing', 's@orders');
  await pass(0);
  expect([got, await deadLetters(billing.ptk)]).toEqual([['paid', 'sent'], ['paid conflict']]);
});

describe('with streamRetentionDays', () => {
  const retention = { streamRetentionDays: 10 };
  async function idle(before: (shop: Toolkit) => Promise<unknown>, sides = ['shop', 'billing']) {
    const { service, pass } = world();
    const open = (name: string) => service(name, sides.includes(name) ? retention : {});
    const [shop, billing] = [await open('shop'), await open('billing')];
    const { got, failing } = await subscribe(billing.ptk, { retry: { attempts: 1 } });
    failing.add('fails');
    await pass(minute);
    await publish(shop.ptk, 'a');
    await before(shop.ptk);
    await pass(15 * day, 5);
    const counts = async () => ({
      counters: await storedIn(shop.database, 'streams').count(),
      cursors: await storedIn(billing.database, 'cursors').count(),
    });
    return { shop: shop.ptk, billing: billing.ptk, got, failing, pass, counts };
  }

  test.each([
    [['shop', 'billing'], { counters: 0, cursors: 0 }],
    [['shop'], { counters: 0, cursors: 1 }],
    [['billing'], { counters: 1, cursors: 0 }],
    [[], { counters: 1, cursors: 1 }],
  ])('in %j, an idle stream leaves %j and continues at once', async (sides, left) => {
    const { shop, billing, got, pass, counts } = await idle(async () => {}, sides);
    expect(await counts()).toEqual(left);
    await publish(shop, 'b', 'c');
    await pass(0);
    expect([got, await deadLetters(billing)]).toEqual([['a', 'b', 'c'], []]);
  });

  test('a blocked stream keeps its cursor, and its next epoch waits', async () => {
    const { shop, billing, got, failing, pass, counts } = await idle((ptk) =>
      publish(ptk, 'fails', 'b'),
    );
    expect(await counts()).toEqual({ counters: 0, cursors: 1 });
    await publish(shop, 'c');
    await pass(hour, 2);
    expect(got).toEqual(['a']);
    failing.clear();
    await billing.streams.resume('billing', 's');
    await pass(5 * minute, 2);
    expect(got).toEqual(['a', 'fails', 'b', 'c']);
  });

  test('a stream keeps its counter while a rescheduled message waits', async () => {
    const { shop, got, pass, counts } = await idle(async (ptk) => {
      await ptk.publish('orders', { stream: 's', id: 'late', text: 'late', delayMs: hour });
      await ptk.delays.reschedule('late', { delayMs: 20 * day });
    });
    expect(await counts()).toMatchObject({ counters: 1 });
    await publish(shop, 'b');
    await pass(6 * day, 3);
    expect(got).toEqual(['a', 'late', 'b']);
  });

  test.each([
    ['released', ['a', 'b', 'c']],
    ['cancelled', ['a', 'b']],
  ])('a delayed message that is %s waits for a rescheduled predecessor', async (end, expected) => {
    const { shop, billing, got, pass, counts } = await idle(async (ptk) => {
      await ptk.publish('orders', { stream: 's', id: 'b', text: 'b', delayMs: 2 * day });
      await ptk.publish('orders', { stream: 's', id: 'c', text: 'c', delayMs: 16 * day });
      await ptk.delays.reschedule('b', { delayMs: 18 * day });
    });
    expect(await counts()).toEqual({ counters: 1, cursors: 0 });
    if (end === 'cancelled') await shop.delays.cancel('c');
    await pass(4 * day, 2);
    expect([got, await deadLetters(billing)]).toEqual([expected, []]);
  });

  test.each([
    ['before', 2],
    ['after', 16],
  ])('a rescheduled message stays ahead of 21 that are due %s the expiry', async (_, days) => {
    const later = Array.from({ length: 21 }, (_, index) => `c${index}`);
    const { billing, got, pass, counts } = await idle(async (ptk) => {
      await ptk.publish('orders', { stream: 's', id: 'b', text: 'b', delayMs: day });
      for (const text of later)
        await ptk.publish('orders', { stream: 's', text, delayMs: days * day });
      await ptk.delays.reschedule('b', { delayMs: 18 * day });
    });
    expect(await counts()).toMatchObject({ counters: 1 });
    await pass(4 * day, 2);
    expect([got, await deadLetters(billing)]).toEqual([['a', 'b', ...later], []]);
  });

  test.each([
    ['orders', 'invoices'],
    ['invoices', 'orders'],
  ])('a blocked stream is not overtaken when %s and %s exchange its name', async (one, other) => {
    const { service, pass } = world();
    const shop = (await service('shop', retention)).ptk;
    const billing = (await service('billing', retention)).ptk;
    const { got, failing } = await subscribe(billing, { retry: { attempts: 1 } });
    const send = async (topics: string[], text: string) => {
      for (const topic of topics) await shop.publish(topic, { stream: 's', key: text, text });
    };
    const [before, after] = one === 'orders' ? ['s', 's@orders'] : ['s@orders', 's'];
    failing.add('a');
    await pass(minute);
    await send([one, other], 'a');
    await pass(15 * day, 5);
    await send([other, one], 'b');
    await publish(shop, 'c');
    await pass(hour, 2);
    expect(got).toEqual([]);
    const { diagnosis } = await billing.streams.status('billing', after);
    expect(diagnosis).toMatchObject({ cause: 'epoch-ending', level: 'waiting' });
    failing.clear();
    await billing.streams.resume('billing', before);
    await pass(5 * minute, 2);
    expect(got).toEqual(['a', 'b', 'c']);
  });

  test('in one database, a cursor stays as long as the counter of its stream', async () => {
    const { service, pass } = world();
    const { ptk } = await service('shop', retention);
    const { got } = await subscribe(ptk);
    await pass(minute);
    await publish(ptk, 'a');
    await ptk.publish('orders', { stream: 's', id: 'b', text: 'b', delayMs: 2 * day });
    await ptk.publish('orders', { stream: 's', text: 'c', delayMs: 16 * day });
    await ptk.delays.reschedule('b', { delayMs: 18 * day });
    await pass(21 * day, 7);
    expect([got, await deadLetters(ptk)]).toEqual([['a', 'b', 'c'], []]);
  });

  test('a stream continues although another stream has reused its delay id', async () => {
    const { service, pass } = world();
    const [shop, billing] = [await service('shop'), await service('billing', retention)];
    const { got } = await subscribe(billing.ptk);
    const remind = (stream: string) =>
      shop.ptk.publish('orders', { stream, id: 'remind', text: stream, delayMs: hour });
    await pass(minute);
    await remind('s');
    await pass(9 * day, 3);
    await remind('other');
    await pass(6 * day, 2);
    await publish(shop.ptk, 'b');
    await pass(0);
    expect(got).toEqual(['s', 'other', 'b']);
  });

  test.each([
    [10, 0],
    [11, 1],
  ])('a subscription that retains messages for %i days warns %i times', async (days, count) => {
    const warnings: string[] = [];
    const log = { ...silentLog, warn: (_: object, text: string) => void warnings.push(text) };
    const { service, pass } = world();
    const [shop, billing] = [await service('shop', retention), await service('billing', { log })];
    const [topic] = await shop.ptk.pubsub.createTopic('orders');
    await topic.createSubscription('billing', {
      messageRetentionDuration: { seconds: days * 86_400 },
    });
    await subscribe(billing.ptk);
    for (const stream of ['s', 't']) await shop.ptk.publish('orders', { stream, text: stream });
    await pass(minute);
    expect(warnings.filter((text) => text.includes(`Days to at least ${days}`))).toHaveLength(
      count,
    );
  });

  test('a process that does no background work warns', async () => {
    const warnings: string[] = [];
    const log = { ...silentLog, warn: (_: object, text: string) => void warnings.push(text) };
    await world().service('shop', { ...retention, relay: false, log });
    expect(warnings).toEqual([expect.stringContaining('deletes no idle streams')]);
  });

  test('a value that is too short is rejected', async () => {
    await expect(connect({ emulator: emulator(), streamRetentionDays: 7 })).rejects.toThrow(
      /streamRetentionDays is 7.*from 9 to 3650/,
    );
  });
});
