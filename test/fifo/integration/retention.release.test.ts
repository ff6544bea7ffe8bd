import { describe, expect, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { connect } from '../../../src/connect/connect.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { splitBetweenDatabases } from '../../support/databases/split-variants.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import {
  day,
  deadLetters,
  hour,
  minute,
  publish,
  separateServices,
  subscribe,
} from '../support/separate-services.ts';

const { emulator, world } = separateServices();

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

  test.each(
    splitBetweenDatabases<[string[], object]>([
      [['shop', 'billing'], { counters: 0, cursors: 0 }],
      [['shop'], { counters: 0, cursors: 1 }],
      [['billing'], { counters: 1, cursors: 0 }],
      [[], { counters: 1, cursors: 1 }],
    ]),
  )('in %j, an idle stream leaves %j and continues at once', async (sides, left) => {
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

  test.each(
    splitBetweenDatabases<[string, string[]]>([
      ['released', ['a', 'b', 'c']],
      ['cancelled', ['a', 'b']],
    ]),
  )('a delayed message that is %s waits for a rescheduled predecessor', async (end, expected) => {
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

  test.each(
    splitBetweenDatabases<[string, number]>([
      ['before', 2],
      ['after', 16],
    ]),
  )('a rescheduled message stays ahead of 21 that are due %s the expiry', async (_, days) => {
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

  test.each(
    splitBetweenDatabases<[string, string]>([
      ['orders', 'invoices'],
      ['invoices', 'orders'],
    ]),
  )('a blocked stream is not overtaken when %s and %s exchange its name', async (one, other) => {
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

  test.each(
    splitBetweenDatabases<[number, number]>([
      [10, 0],
      [11, 1],
    ]),
  )('a subscription that retains messages for %i days warns %i times', async (days, count) => {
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
