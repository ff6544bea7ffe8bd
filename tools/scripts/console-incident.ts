import { connect } from '../../src/connect/connect.ts';
import { startEmulator } from '../../src/console/emulator.ts';
import { manualTime } from '../../src/emulator/core/time.ts';
import { silentLog } from '../../src/testing/doubles.ts';

const minute = 60_000;
const range = (count: number, first = 1) =>
  Array.from({ length: count }, (_, index) => first + index);

class CardError extends Error {
  override readonly name = 'CardError';
  readonly code = 'CARD_DECLINED';
}

const unreachable = () =>
  new TypeError('fetch failed', { cause: Object.assign(new Error(), { code: 'ECONNREFUSED' }) });

/**
 * A shop on an emulator after an hour of traffic, with two blocked streams, a failing mail server,
 * dead letters, delayed reminders and a paused subscription.
 */
export async function stageIncident() {
  const time = manualTime(Date.now() - 70 * minute);
  const emulator = await startEmulator({ time });
  const ptk = await connect({ projectId: 'shop', emulator, log: silentLog });
  const pass = async (ms: number) => {
    await ptk.settled();
    await time.advance(ms);
    await ptk.settled();
  };
  let isDown = false;
  const call = () => {
    if (isDown) throw unreachable();
  };
  const declined = ['order-1017/charge', 'order-1023/charge'];
  await ptk.subscribe(
    'billing',
    (message) => {
      if (declined.includes(message.text())) throw new CardError('declined');
    },
    { topic: 'orders', fifo: { holdMs: 0 }, retry: { attempts: 3, minMs: 0 } },
  );
  await ptk.subscribe('shipping', () => {}, { topic: 'orders' });
  await ptk.subscribe('mailer', call, {
    topic: 'mails',
    retry: { minMs: 5 * minute },
  });
  await ptk.subscribe(
    'webhooks',
    (message) => {
      message.json();
      call();
    },
    { topic: 'events', retry: { attempts: 1 } },
  );
  await ptk.subscribe('reminders', () => {}, { topic: 'reminders' });

  await ptk.subscribe('crm', () => {}, { topic: 'events' });

  for (const [step, busy] of [5, 7, 6, 9, 12, 10, 14, 11, 13, 9, 12].entries()) {
    if (step === 8) await ptk.subscriptions.pause('crm');
    for (const [topic, count] of Object.entries({
      orders: 2 * busy,
      mails: busy,
      events: 20 - busy,
      reminders: busy % 4,
    }))
      await ptk.publish(
        topic,
        range(count).map((n) => ({ key: `${topic}-${step}-${n}`, json: n })),
      );
    await pass(5 * minute);
  }
  isDown = true;

  const steps = ['create', 'add-item', 'reserve', 'charge', 'invoice', 'ship', 'close'];
  for (const stream of range(8, 1016).map((number) => `order-${number}`))
    await ptk.publish(
      'orders',
      steps.map((step) => ({ stream, key: `${stream}/${step}`, text: `${stream}/${step}` })),
    );
  await ptk.publish(
    'mails',
    range(3, 1016).map((number) => ({ key: `receipt-${number}`, json: number })),
  );
  const events = [
    ...range(40).map((number) => ({ key: `event-${number}`, json: number })),
    ...range(4).map((number) => ({ key: `legacy-${number}`, text: '<xml/>' })),
  ];
  await ptk.publish('events', events);
  await ptk.publish(
    'reminders',
    range(24).map((n) => ({
      key: `cart-${400 + n}/reminder`,
      id: `cart-${400 + n}`,
      json: n,
      delayMs: Math.round(10 * minute * 1.35 ** n),
    })),
  );
  for (const _ of range(12)) await pass(minute / 2);
  return { emulator, ptk, url: `http://${emulator.pubsub.address}/console/@shop/` };
}
