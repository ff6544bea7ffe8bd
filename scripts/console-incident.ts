import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../src/connect/connect.ts';
import { startEmulator } from '../src/console/emulator.ts';
import { silentLog } from '../src/testing/doubles.ts';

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
 * A shop on an emulator, with two blocked streams, a failing mail server, dead letters and delayed
 * reminders.
 */
export async function stageIncident() {
  const emulator = await startEmulator();
  const ptk = await connect({ projectId: 'shop', emulator, log: silentLog });
  const declined = ['order-1017/charge', 'order-1023/charge'];
  await ptk.subscribe(
    'billing',
    (message) => {
      if (declined.includes(message.text())) throw new CardError('declined');
    },
    { topic: 'orders', fifo: { maxAttempts: 3, holdMs: 0 } },
  );
  await ptk.subscribe('shipping', () => {}, { topic: 'orders' });
  await ptk.subscribe('mailer', () => Promise.reject(unreachable()), {
    topic: 'mails',
    retry: { minMs: 5 * minute },
  });
  await ptk.subscribe(
    'webhooks',
    (message) => {
      message.json();
      throw unreachable();
    },
    { topic: 'events', dedup: { maxAttempts: 1 } },
  );
  await ptk.subscribe('reminders', () => {}, { topic: 'reminders' });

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
    ...range(120).map((number) => ({ key: `event-${number}`, json: number })),
    ...range(4).map((number) => ({ key: `legacy-${number}`, text: '<xml/>' })),
  ];
  const countLetters = async () => {
    let letters = 0;
    for await (const _ of ptk.deadLetters.list()) letters += 1;
    return letters;
  };
  // A few at a time, because service and emulator share one thread.
  for (let sent = 0; sent < events.length; sent += 8) {
    await ptk.publish('events', events.slice(sent, sent + 8));
    while ((await countLetters()) < Math.min(sent + 8, events.length)) await sleep(200);
  }
  await ptk.publish(
    'reminders',
    range(24).map((n) => ({
      key: `cart-${400 + n}/reminder`,
      id: `cart-${400 + n}`,
      json: n,
      delayMs: Math.round(5 * minute * 1.35 ** n),
    })),
  );
  while ((await ptk.streams.blocked()).length < declined.length) await sleep(200);
  return { emulator, ptk, url: `http://${emulator.pubsub.address}/console/@shop/` };
}
