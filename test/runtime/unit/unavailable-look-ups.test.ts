import { describe, expect, test } from 'vitest';
import type { ConnectOptions } from '../../../src/connect/api.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const [notFound, denied, exhausted, unavailable, unauthenticated] = [5, 7, 8, 14, 16];
const minuteMs = 60_000;

/** Starts a process while requests for its subscription's settings fail. */
function inOutage(
  failure: number | 'hang' = exhausted,
  world: Parameters<typeof virtualService>[0] = {},
  options: ConnectOptions = {},
) {
  const service = virtualService(world);
  service.lookUps.failure = failure;
  const { ptk } = service.start(options);
  const got: string[] = [];
  const handle = (message: { text(): string }) => void got.push(message.text());
  let pushes = 0;
  return Object.assign(service, {
    ptk,
    got,
    handle,
    publish: (text: string, more = {}) =>
      service.settled(ptk.publish('orders', { key: text, text, ...more })),
    countOf: (name: string) => service.lookUps.names.filter((one) => one === name).length,
    outageWarnings: () => service.warnings.filter((text) => text.includes('cannot be looked up')),
    async recover(answer?: number) {
      service.lookUps.failure = answer;
      await service.advance(2 * minuteMs);
    },
    /**
     * Starts a push receiver. Returns a function that sends it a push from the named subscription,
     * and resolves to the HTTP status.
     */
    async receiver() {
      const { fetch } = await service.settled(ptk.receive('orders', handle, { token: 'platform' }));
      return async (from = 'orders') => {
        const message = { messageId: String(++pushes), data: btoa(from) };
        const body = JSON.stringify({
          message,
          subscription: `projects/shop/subscriptions/${from}`,
        });
        const request = new Request('http://127.0.0.1/', { method: 'POST', body });
        return (await service.settled(fetch(request))).status;
      };
    },
  });
}

describe('publishing', () => {
  test.each([exhausted, unavailable, 'hang'] as const)(
    'continues after %s, with one look-up and one warning',
    async (failure) => {
      const { publish, keys, countOf, outageWarnings } = inOutage(failure);
      for (const text of 'abc') await publish(text);
      await publish('d', { stream: 's' });
      expect(keys()).toEqual([...'abcd']);
      expect(countOf('orders')).toBe(1);
      expect(outageWarnings()).toHaveLength(1);
    },
  );

  test('retries the look-up in the background, with a back-off', async () => {
    const { publish, advance, countOf, outageWarnings, lookUps, ptk, keys } = inOutage();
    for (let second = 0; second < 100; second++)
      await publish(`m${second}`).then(() => advance(900));
    expect(countOf('orders')).toBe(5);
    expect(outageWarnings()).toHaveLength(1);
    lookUps.failure = 'hang';
    await advance(minuteMs);
    void ptk.publish('orders', { key: 'last', text: '' });
    await advance(100);
    expect([countOf('orders'), keys().at(-1)]).toEqual([6, 'last']);
  });

  test('fails once the topic turns out to be missing', async () => {
    const { publish, recover } = inOutage();
    await publish('a');
    await recover(notFound);
    await publish('starts the look-up');
    await expect(publish('b')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  test('still fails on a permanent look-up error', async () => {
    await expect(inOutage(unauthenticated).publish('a')).rejects.toThrow('cannot be looked up');
  });

  test('a delayed message does not wait for its queue, which is checked later', async () => {
    const { publish, recover, countOf } = inOutage('hang');
    await publish('a', { delayMs: minuteMs });
    await recover();
    await publish('b');
    expect(countOf('delays')).toBe(2);
  });
});

describe('subscribe', () => {
  test('handles messages, and stops its look-ups once it has the settings', async () => {
    const { ptk, settled, handle, deliver, advance, got, recover, countOf, outageWarnings } =
      inOutage();
    await settled(ptk.subscribe('orders', handle));
    const send = async (text: string) => {
      await deliver('orders', [{ data: Buffer.from(text), attributes: { 'ptk-key': text } }]);
      await advance(1_000);
    };
    await send('a');
    await recover();
    for (const text of 'ab') await send(text);
    await advance(10 * minuteMs);
    expect(got).toEqual(['a', 'b']);
    expect([countOf('orders'), outageWarnings().length]).toEqual([2, 1]);
    await settled(ptk.close());
  });

  test('a stream waits at a filtered message, and continues in order once the filter is known', async () => {
    const { ptk, settled, handle, publish, advance, got, recover } = inOutage(exhausted, {
      metadata: { filter: 'attributes:wanted' },
      accepts: (attributes) => 'wanted' in attributes,
    });
    await settled(ptk.subscribe('orders', handle));
    for (const text of 'abcd')
      await publish(text, { stream: 's', attributes: text === 'b' ? {} : { wanted: '1' } });
    await advance(minuteMs);
    expect(got).toEqual(['a']);
    await recover();
    await advance(5 * minuteMs);
    expect(got).toEqual(['a', 'c', 'd']);
  });

  test.each([
    ['read', undefined],
    ['denied', denied],
  ])('a running stream is joined only once the subscription is %s', async (_, answer) => {
    const { ptk, settled, handle, publish, advance, got, recover } = inOutage();
    await publish('before', { stream: 's' });
    await advance(minuteMs);
    await settled(ptk.subscribe('orders', handle, { fifo: { gapTimeoutMs: 60 * minuteMs } }));
    await advance(minuteMs);
    await publish('after', { stream: 's' });
    await advance(90 * minuteMs);
    expect(got).toEqual([]);
    await recover(answer);
    await advance(180 * minuteMs);
    expect(got).toEqual(['after']);
  });

  test('pauses if the settings turn out to be incompatible', async () => {
    const { ptk, settled, handle, recover } = inOutage();
    await settled(ptk.subscribe('orders', handle, { topic: 'returns' }));
    await recover();
    expect((await ptk.health()).subscriptions).toMatchObject([
      { ok: false, state: 'refused', paused: true, reason: expect.stringContaining('belongs to') },
    ]);
  });

  test('stops its look-ups after close', async () => {
    const { ptk, settled, handle, recover, countOf } = inOutage();
    await settled(ptk.subscribe('orders', handle));
    await settled(ptk.close());
    await recover();
    expect(countOf('orders')).toBe(1);
  });

  test('fails if it might have to create the subscription', async () => {
    const { ptk, settled, handle } = inOutage(exhausted, {}, { create: true });
    await expect(settled(ptk.subscribe('orders', handle))).rejects.toMatchObject({
      code: 'SERVICE_UNAVAILABLE',
    });
  });
});

describe('receive', () => {
  test.each([exhausted, 'hang'] as const)(
    'acks its own pushes and those of a trigger after %s',
    async (failure) => {
      const { receiver, countOf, outageWarnings } = inOutage(failure);
      const push = await receiver();
      for (const from of ['orders', 'orders', 'eventarc-europe-west1-shop-sub-1'])
        expect(await push(from)).toBe(204);
      expect([countOf('orders'), outageWarnings().length]).toEqual([1, 1]);
    },
  );

  test.each([
    ['rejects it if its own subscription pushes', undefined, 400],
    ['handles it if its own subscription is missing', notFound, 204],
  ])('defers a push of another subscription, and then %s', async (_, answer, status) => {
    const { receiver, recover } = inOutage(exhausted, {
      metadata: { pushConfig: { pushEndpoint: 'http://127.0.0.1/' } },
    });
    const push = await receiver();
    expect(await push('billing')).toBe(503);
    await recover(answer);
    expect(await push('billing')).toBe(status);
  });

  test('incompatible settings reject pushes without a look-up for each', async () => {
    const { receiver, recover, countOf } = inOutage(exhausted, {
      metadata: { pushConfig: { pushEndpoint: 'http://127.0.0.1/', noWrapper: {} } },
    });
    const push = await receiver();
    await recover();
    for (const _ of 'abc') expect(await push()).not.toBe(204);
    expect(countOf('orders')).toBe(2);
  });
});

test('a stream waits for a late message that was published while look-ups failed', async () => {
  const minuteMs = 60_000;
  let held: Record<string, string> | undefined;
  const service = virtualService({
    accepts(attributes) {
      if (attributes['ptk-key'] !== 'a' || held) return true;
      held = attributes;
      return false;
    },
  });
  const { settled, advance, lookUps } = service;
  lookUps.failure = 8;
  const { ptk } = service.start();
  const got: string[] = [];
  await settled(ptk.subscribe('orders', (message) => void got.push(message.text())));
  await advance(5 * minuteMs);
  await settled(ptk.publish('orders', { key: 'a', text: 'a', stream: 's' }));
  await advance(minuteMs);
  lookUps.failure = undefined;
  await advance(2 * minuteMs);
  await settled(ptk.publish('orders', { key: 'b', text: 'b', stream: 's' }));
  await advance(30 * minuteMs);
  await service.deliver('orders', [
    { data: Buffer.from('a'), attributes: held ?? {}, orderingKey: '' },
  ]);
  await advance(minuteMs);
  expect(got).toEqual(['a', 'b']);
});
