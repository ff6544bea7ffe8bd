import { describe, expect, onTestFinished, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { keyFingerprint } from '../../../src/entry/keys.ts';
import { readProblems } from '../../../src/operator/diagnosis/read-problems.ts';
import { readStream } from '../../../src/operator/diagnosis/read-stream.ts';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import { storeUnderTest } from '../../support/databases/store-under-test.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { patientSystem } from '../../support/time/patient-system.ts';
import {
  backUp,
  day,
  deadLetters,
  hour,
  minute,
  publish,
  separateServices,
  subscribe,
} from '../support/separate-services.ts';

const { emulator, time, world } = separateServices();

describe.each([false, true])(
  "after the publisher's database is restored, with transaction: %s",
  (transaction) => {
    /**
     * Publishes `a`, backs up the publisher's database, publishes `lost`, and restores the backup.
     * The publisher keeps running throughout.
     */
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

    // Outside `test:search`, these tests run only without transactions, because the code that they
    // cover (storing early messages, blocking and diagnosis) is the same with transactions.
    if (searchSize({ usual: !transaction, search: true })) {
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

      test('new messages survive behind a blocked stream whose positions they share', async () => {
        const { shop, billing, got, failing, pass } = await restored(['b', 'c'], 'b');
        await publish(shop, 'x', 'y', 'z');
        await pass(10 * minute, 2);
        failing.clear();
        await billing.streams.resume('billing', 's');
        await pass(10 * minute, 5);
        expect([got, await deadLetters(billing)]).toEqual([['a', 'b', 'c', 'x', 'y', 'z'], []]);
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
          const keys = Array.from({ length: 55 }, (_, index) => `d${index}`);
          await before.publish(
            'orders',
            keys.map((key) => ({ stream: 's', key, text: key })),
          );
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
    }

    test('a message that is published again is a duplicate', async () => {
      const { shop, got, pass } = await restored(['b', 'c']);
      await publish(shop, 'c', 'x');
      await pass(minute);
      expect(got).toEqual(['a', 'b', 'c', 'x']);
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

// Firestore only: the test writes a stream's counter document as version 0.3.0 did.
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
