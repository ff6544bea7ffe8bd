import { describe, expect, test, vi } from 'vitest';
import { connect } from '../../../src/connect/connect.ts';
import { openToolkit } from '../../../src/connect/open.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import { databaseOptions } from '../../support/databases/database-under-test.ts';
import { connections, createSubscription, recorder } from '../../support/setups/connected.ts';

const { emulator, backlog, connectedAnew } = connections();

describe('connect', () => {
  test('with emulator: true starts its own emulator and needs no other setup', async () => {
    const ptk = await connect({
      projectId: 'shop',
      emulator: true,
      log: silentLog,
      ...databaseOptions(newProjectId()),
    });
    const { got, handle, until } = recorder();
    const orders = await ptk.subscribe('billing', handle, { topic: 'orders' });
    expect(await ptk.publish('orders', { key: 'order-17', text: 'charge' })).toEqual({
      key: 'order-17',
      messageId: expect.any(String),
    });
    await ptk.publish('orders', { key: 'order-17', text: 'charge' });
    await ptk.publish('orders', { key: 'order-18', text: 'charge too' });
    await until(2);
    await orders.close();
    await ptk.close();
    expect(got.sort()).toEqual(['charge', 'charge too']);
    await expect(ptk.publish('orders', { text: 'late' })).rejects.toThrow(
      'this connection is closed',
    );
  });

  test('handles a stream once and in order despite duplicates and reordering', async () => {
    emulator().faults.replace([
      { kind: 'duplicate', probability: 0.5 },
      { kind: 'reorder', probability: 0.5, delayMs: 200 },
    ]);
    const ptk = await connectedAnew();
    const { got, handle, until } = recorder();
    await ptk.subscribe('billing', handle, { topic: 'orders' });
    const steps = Array.from({ length: 12 }, (_, step) => `step ${step}`);
    const published = await ptk.publish(
      'orders',
      steps.map((text) => ({ key: `17/${text}`, stream: 'order-17', text })),
    );
    expect(published.map(({ sequence }) => sequence)).toEqual(steps.map((_, index) => index + 1));
    expect(
      (await ptk.publish('orders', { key: '17/step 3', stream: 'order-17', text: 'step 3' }))
        .sequence,
    ).toBe(4);
    await until(12);
    expect(got).toEqual(steps);
  });

  test('returns the results of a list of plain, ordered and delayed messages in order', async () => {
    const ptk = await connectedAnew();
    const published = await ptk.publish('orders', [
      { key: 'a', text: 'a' },
      { key: 'b', text: 'b', stream: 's' },
      { key: 'c', text: 'c', delayMs: 60_000 },
      { key: 'd', text: 'd' },
    ]);
    expect(published).toEqual([
      { key: 'a', messageId: expect.any(String) },
      { key: 'b', messageId: expect.any(String), sequence: 1 },
      { key: 'c', id: 'orders/c', dueAt: expect.any(Date) },
      { key: 'd', messageId: expect.any(String) },
    ]);
    expect(await ptk.publish('orders', [])).toEqual([]);
  });

  test('gives the handler the body, attributes, idempotency key and signal', async () => {
    const ptk = await connectedAnew();
    const seen: unknown[] = [];
    await ptk.subscribe('billing', (message, context) => {
      seen.push([
        message.json(),
        message.text(),
        Buffer.from(message.data).toString(),
        message.attributes.kind,
        context.idempotencyKey,
      ]);
      expect(context.signal.aborted).toBe(false);
    });
    await ptk.publish('billing', {
      key: 'k',
      json: { grüße: [1, null] },
      attributes: { kind: 'order' },
    });
    await expect.poll(() => seen.length).toBeGreaterThan(0);
    const text = '{"grüße":[1,null]}';
    expect(seen).toEqual([[{ grüße: [1, null] }, text, text, 'order', 'k']]);
  });

  test('a body that is not JSON becomes a dead letter, and is not logged', async () => {
    const lines: string[] = [];
    const keep = (fields: object, text: string) => void lines.push(text + JSON.stringify(fields));
    const ptk = await connectedAnew({ log: { debug: keep, info: keep, warn: keep, error: keep } });
    await ptk.subscribe('billing', (message) => message.json());
    await ptk.publish('billing', { key: 'k', text: 'secret' });
    const letters = recorder();
    await ptk.subscribe('dead-letters', letters.handle);
    await letters.until(1);
    expect(letters.got).toEqual(['secret']);
    expect(lines.join()).toContain('the message body is not valid JSON');
    expect(lines.join()).not.toContain('secret');
  });

  test('a malformed message stays unacked if there is no database or dead-letter topic', async () => {
    const ptk = await connectedAnew();
    await createSubscription(ptk, 'billing');
    const options = {
      projectId: ptk.projectId,
      create: false,
      log: silentLog,
      store: memoryRecordStore<never>(emulator().time),
    };
    const strict = await openToolkit(options, { PUBSUB_EMULATOR_HOST: emulator().pubsub.address });
    await expect(strict.deadLetters.count()).rejects.toThrow('not stored without a database');
    const tries = vi.fn((message) => message.json());
    await strict.subscribe('billing', tries);
    await ptk.publish('billing', { key: 'k', text: 'no JSON' });
    await expect.poll(() => tries.mock.calls.length).toBeGreaterThan(1);
    await strict.close();
    expect(backlog('billing')).toBe(1);
  });
});

describe('a message is copied at the call', () => {
  test.each([
    ['without a stream', {}],
    ['in a stream', { stream: 's' }],
    ['with a delay', { delayMs: 0 }],
  ])('so its buffer, value and attributes can be reused at once: %s', async (_, how) => {
    const ptk = await connectedAnew();
    const got: string[] = [];
    await ptk.subscribe(
      'orders',
      (message) => void got.push(`${message.text()} ${message.attributes.n}`),
    );
    const [data, json, attributes] = [Buffer.alloc(1), { n: 0 }, { n: '' }];
    const calls = [1, 2].flatMap((n) => {
      data.write(String(n));
      json.n = n;
      attributes.n = String(n);
      return [
        ptk.publish('orders', { ...how, data, attributes }),
        ptk.publish('orders', { ...how, json, attributes }),
      ];
    });
    await Promise.all(calls);
    await expect.poll(() => got.length).toBe(4);
    expect(got.sort()).toEqual(['1 1', '2 2', '{"n":1} 1', '{"n":2} 2']);
  });

  test('so changing its deliverAt Date afterwards has no effect', async () => {
    const ptk = await connectedAnew();
    const deliverAt = new Date('2099-01-01T00:00:00Z');
    const publishing = ptk.publish('orders', { text: 'a', deliverAt });
    deliverAt.setUTCFullYear(2100);
    expect((await publishing).dueAt).toEqual(new Date('2099-01-01T00:00:00Z'));
  });
});

describe('closing', () => {
  test('a subscription right after subscribe leaves no streaming pull open', async () => {
    const ptk = await connectedAnew();
    await (await ptk.subscribe('billing', recorder().handle)).close();
    const { handle, until } = recorder();
    await ptk.subscribe('audit', handle, { topic: 'billing' });
    await ptk.publish('billing', { text: 'a' });
    await until(1);
    await expect
      .poll(() => emulator().pubsub.openStreams())
      .not.toContain(`projects/${ptk.projectId}/subscriptions/billing`);
  });

  test('a connection waits for running handlers, which may still publish', async () => {
    const ptk = await connectedAnew();
    const { promise: begun, resolve: begin } = Promise.withResolvers<void>();
    const { promise: released, resolve: goOn } = Promise.withResolvers<void>();
    const ended = vi.fn();
    await ptk.subscribe('billing', async () => {
      begin();
      await released;
      await ptk.publish('billed', { key: 'b', text: 'b' });
      ended();
    });
    await ptk.publish('billing', { key: 'a', text: 'a' });
    await begun;
    const closing = ptk.close();
    goOn();
    await closing;
    expect(ended).toHaveBeenCalledOnce();
    expect(ptk.close()).toBe(ptk.close());
  });
});
