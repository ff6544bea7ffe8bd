import { describe, expect, test, vi } from 'vitest';
import type { Delivered, Outgoing } from '../../../src/runtime/context/message.ts';

/** Loads the modules anew, because a process remembers the names of the attributes that it receives. */
async function started() {
  vi.resetModules();
  const { virtualService } = await import('../../support/setups/memory-runtimes.ts');
  const service = virtualService();
  const { ptk } = service.start({ release: { url: 'https://shop.test', account: 'a@shop.test' } });
  const warned = () => service.warnings.filter((text) => /ptk[-_]|delayMs/.test(text));
  return Object.assign(service, { ptk, warned });
}
const containing = (texts: readonly string[]) => texts.map((text) => expect.stringContaining(text));
const removed = (name: string) => `${name} has no effect on a message that the library delays`;

describe('a subscriber', () => {
  test.each<[Record<string, string>, boolean, string[]]>([
    [{ 'ptk-target': 'audit' }, false, ['ptk-target has no effect here']],
    [{ 'ptk-delay-id': 'a', 'ptk-delay-ms': '500' }, false, ['ptk-delay-id has no effect here']],
    [{ 'ptk-cancel': 'a' }, false, ['ptk-cancel has no effect here']],
    [{ 'ptk-target': 'audit', 'ptk-delay-id': 'a', 'ptk-cancel': 'a' }, true, []],
    [{ 'ptk-target': 'audit', 'ptk-dead-reason': 'refused' }, false, []],
    [{ 'ptk-cancel': 'a', 'ptk-dead-reason': 'malformed' }, false, []],
  ])('of %j with deliverEarly %s warns %j', async (attributes, deliverEarly, texts) => {
    const { ptk, settled, deliver, advance, warned } = await started();
    let handled = 0;
    await settled(ptk.subscribe('orders', () => void handled++, { deliverEarly }));
    const message = { data: Buffer.from('x'), attributes };
    await deliver('orders', [message, message]);
    await advance(5_000);
    expect([handled, warned()]).toEqual([2, containing(texts)]);
  });
});

const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'accepted',
    (error: Error) => error.message,
  );
const time = Date.UTC(2026, 0, 2);
const position = { 'ptk-stream': 's', 'ptk-seq': '1', 'ptk-epoch': '1' };
const messages: [Outgoing, string][] = [
  [{ attributes: { 'ptk-delayms': '5' } }, 'probably means ptk-delay-ms'],
  [{ attributes: { ptk_key: 'a' } }, 'probably means ptk-key'],
  [{ attributes: { 'ptk-stream': 's' } }, 'set the option stream'],
  [{ attributes: position }, 'accepted'],
  [{ stream: 's', attributes: { 'ptk-stream': 's' } }, 'accepted'],
  [{ attributes: { 'ptk-target': 'audit', 'ptk-delay-ms': '5' } }, 'accepted'],
  [{ attributes: { 'ptk-delay-ms': `${time}` } }, 'ptk-delay-ms is over 30 years'],
  [{ id: 'a', attributes: { 'ptk-delay-ms': '60000' } }, removed('ptk-delay-ms')],
  [{ id: 'a', delayMs: 5, attributes: { 'ptk-target': 'audit' } }, removed('ptk-target')],
  [{ delayMs: time }, 'delayMs is over 30 years'],
  [{ delayMs: 10 * 366 * 86_400_000 }, 'accepted'],
];

test('publish refuses an attribute or a delay that would be ignored or misread', async () => {
  const { ptk, settled } = await started();
  const outcomes = messages.map(([message], key) =>
    outcomeOf(ptk.publish('orders', { key: `${key}`, text: '', ...message })),
  );
  expect(await settled(Promise.all(outcomes))).toEqual(
    containing(messages.map(([, text]) => text)),
  );
});

test('send refuses them too, but passes instructions on to the delay function', async () => {
  const { ptk, settled, advance } = await started();
  const cases: typeof messages = [
    ...messages,
    [{ delayMs: 5, attributes: { 'ptk-target': 'audit', 'ptk-delay-id': 'a' } }, 'accepted'],
  ];
  const outcomes: string[] = [];
  await settled(
    ptk.subscribe(
      'orders',
      async (_, { send }) => {
        for (const [message] of cases)
          outcomes.push(await outcomeOf(send({ topic: 'mails', text: '', ...message })));
      },
      { transaction: true },
    ),
  );
  await settled(ptk.publish('orders', { text: '' }));
  await advance(5_000);
  expect(outcomes).toEqual(containing(cases.map(([, text]) => text)));
});

test('schedule and reschedule refuse them too', async () => {
  const { ptk, settled } = await started();
  const schedule = (attributes: Record<string, string>) =>
    ptk.delays.schedule('orders', { id: 'a', text: '', attributes }, { everyMs: 60_000 });
  const calls = [
    schedule({ 'ptk-delay-id': 'b' }),
    schedule({ ptk_key: 'b' }),
    ptk.delays.reschedule('a', { delayMs: time }),
  ];
  expect(await settled(Promise.all(calls.map(outcomeOf)))).toEqual(
    containing([removed('ptk-delay-id'), 'probably means ptk-key', 'delayMs is over 30 years']),
  );
});

test('received attributes can be passed on, also as a later copy on another connection', async () => {
  const { ptk, start, settled, deliver, advance } = await started();
  const outcomes: string[] = [];
  const forward = async (from: typeof ptk, attributes: Delivered['attributes']) => {
    for (const delayMs of [undefined, 5])
      outcomes.push(await outcomeOf(from.publish('mails', { text: '', attributes, delayMs })));
  };
  const attributes = { 'ptk-delay': '5', ptk_key: 'a', 'ptk-delay-ms': '0', 'ptk-target': 'audit' };
  await settled(ptk.subscribe('orders', (message) => forward(ptk, message.attributes)));
  await deliver('orders', [{ data: Buffer.from('x'), attributes }]);
  await advance(5_000);
  await settled(
    forward(start({ release: { url: 'https://shop.test', account: 'a@shop.test' } }).ptk, {
      ...attributes,
    }),
  );
  await settled(forward(ptk, { ...attributes, ptk_cancel: 'a' }));
  expect(outcomes).toEqual(
    containing([...Array(4).fill('accepted'), ...Array(2).fill('probably means ptk-cancel')]),
  );
});
