import { Subscription } from '@google-cloud/pubsub';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { manualTime } from '../../../src/entry/emulator.ts';
import { deadLetter, retry } from '../../../src/entry/index.ts';
import { envelope, push } from '../../support/clients/pushes.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';

const { backlog, connected, connectedAnew, emulator } = connections({ time: manualTime() });
const minuteMs = 60_000;

/** Delivers one failing message of this age from Eventarc's subscription, and never again. */
async function failOnce(ageMs: number, { hasNamesake = false, attributes = {} } = {}) {
  const ptk = await connectedAnew({ cpu: 'requests' });
  if (hasNamesake) await createSubscription(ptk, 'shipping');
  let runs = 0;
  const ship = () => {
    if (++runs === 1) throw new Error('the carrier is down');
  };
  const receiver = await ptk.receive('shipping', ship, { token: 'platform' });
  const publishTime = new Date(emulator().time.nowMs() - ageMs).toISOString();
  const data = {
    ...envelope('order', attributes, { publishTime }),
    subscription: 'projects/p/subscriptions/eventarc-sub-1',
  };
  const isAcked = await receiver
    .event({ type: 'google.cloud.pubsub.topic.v1.messagePublished', data })
    .then(
      () => true,
      () => false,
    );
  await emulator().time.advance(20 * minuteMs);
  await ptk.tick();
  return { isAcked, runs, deadLetters: await ptk.deadLetters.count() };
}

describe('a failing message of a subscription whose retention is unknown', () => {
  test('is left to Pub/Sub while no subscription could delete it', async () => {
    expect(await failOnce(0)).toEqual({ isAcked: false, runs: 1, deadLetters: 0 });
  });

  test.each([
    ['without a stream', {}],
    ['in a stream', { attributes: { 'ptk-stream': 's', 'ptk-seq': '1', 'ptk-epoch': '1' } }],
    ['if another subscription has the name of the receiver', { hasNamesake: true }],
  ])('is handled later even if Pub/Sub deletes it after ten minutes: %s', async (_, setup) => {
    expect(await failOnce(8 * minuteMs, setup)).toEqual({
      isAcked: false,
      runs: 2,
      deadLetters: 0,
    });
  });

  test('does not run again after its redelivery has become a dead letter', async () => {
    const ptk = await connectedAnew({ cpu: 'requests' });
    let runs = 0;
    const ship = () =>
      ++runs === 1
        ? Promise.reject(new Error('the carrier is down'))
        : deadLetter('refused', 'no address');
    const receiver = await ptk.receive('shipping', ship, { token: 'platform' });
    const body = envelope(
      'order',
      {},
      { publishTime: new Date(emulator().time.nowMs() - 8 * minuteMs).toISOString() },
    );
    expect([await push(receiver, body), await push(receiver, body)]).toEqual([500, 204]);
    await emulator().time.advance(20 * minuteMs);
    await ptk.tick();
    expect(runs).toBe(2);
  });

  test('is stored and acked by a pull worker that may not read its subscription', async () => {
    const ptk = await connectedAnew();
    await createSubscription(ptk, 'shipping');
    await ptk.publish('shipping', { key: 'order', json: {} });
    await emulator().time.advance(8 * minuteMs);
    const lookUp = vi
      .spyOn(Subscription.prototype, 'getMetadata')
      .mockRejectedValue(Object.assign(new Error('denied'), { code: 7 }));
    onTestFinished(() => lookUp.mockRestore());
    let runs = 0;
    await ptk.subscribe('shipping', () =>
      ++runs === 1 ? Promise.reject(new Error('the carrier is down')) : undefined,
    );
    await expect.poll(() => backlog('shipping')).toBe(0);
    expect(runs).toBe(1);
    await emulator().time.advance(minuteMs);
    await expect.poll(() => runs).toBe(2);
  });

  test('becomes a dead letter before the 24 hours of Eventarc end', async () => {
    expect(await failOnce(23 * 60 * minuteMs)).toEqual({ isAcked: true, runs: 1, deadLetters: 1 });
  });

  test('is retried if its age shows that the retention is longer', async () => {
    expect(await failOnce(48 * 60 * minuteMs)).toEqual({ isAcked: false, runs: 2, deadLetters: 0 });
  });
});

test('a retry delay outlasts a retention that is unknown', async () => {
  const ptk = await connectedAnew({ cpu: 'requests' });
  let runs = 0;
  const ship = () => (++runs === 1 ? retry({ delayMs: 15 * minuteMs }) : undefined);
  const receiver = await ptk.receive('shipping', ship, { token: 'platform' });
  const publishTime = new Date(emulator().time.nowMs() - 8 * minuteMs).toISOString();
  await push(receiver, envelope('order', {}, { publishTime }));
  await emulator().time.advance(20 * minuteMs);
  await ptk.tick();
  expect(runs).toBe(2);
});

test('a stored duplicate does not run after its key has expired under a shorter TTL', async () => {
  const dayMs = 1_440 * minuteMs;
  const handled: string[] = [];
  let waits = 0;
  const ship = ({ key }: { key?: string }) =>
    key === 'first' && ++waits === 1
      ? retry({ delayMs: 10 * dayMs })
      : void handled.push(String(key));
  const bodyOf = (key: string, more = {}) => envelope(key, { 'ptk-key': key }, more);
  // This receiver cannot look up its subscription, so it keeps keys for 31 days instead of 8.
  const ptk = await connectedAnew({ cpu: 'requests' });
  const cautious = await ptk.receive('shipping', ship, { token: 'platform' });
  for (const key of ['first', 'second']) await push(cautious, bodyOf(key, { orderingKey: 'a' }));
  await ptk.close();

  const next = await connected({ cpu: 'requests' });
  await createSubscription(next, 'shipping');
  await push(await next.receive('shipping', ship, { token: 'platform' }), bodyOf('second'));
  for (const days of [5, 6]) {
    await emulator().time.advance(days * dayMs);
    await next.tick();
  }
  expect(handled).toEqual(['second', 'first']);
});
