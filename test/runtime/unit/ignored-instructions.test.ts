import { describe, expect, test } from 'vitest';
import type { Outgoing } from '../../../src/runtime/context/message.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

function started() {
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
    const { ptk, settled, deliver, advance, warned } = started();
    let handled = 0;
    await settled(ptk.subscribe('orders', () => void handled++, { deliverEarly }));
    const message = { data: Buffer.from('x'), attributes };
    await deliver('orders', [message, message]);
    await advance(5_000);
    expect([handled, warned()]).toEqual([2, containing(texts)]);
  });
});

describe('a publisher', () => {
  const position = { 'ptk-stream': 's', 'ptk-seq': '1', 'ptk-epoch': '1' };
  const messages: [Outgoing, string[]][] = [
    [{ attributes: { 'ptk-delayms': '5' } }, ['probably means ptk-delay-ms']],
    [{ attributes: { 'ptk-stream': 's' } }, ['set the option stream']],
    [{ attributes: position }, ['loses the order of its stream']],
    [{ stream: 's', attributes: { 'ptk-stream': 's' } }, []],
    [{ attributes: { 'ptk-target': 'audit', 'ptk-delay-ms': '5' } }, []],
    [{ id: 'a', attributes: { 'ptk-delay-ms': '60000' } }, [removed('ptk-delay-ms')]],
    [{ id: 'a', delayMs: 5, attributes: { 'ptk-target': 'audit' } }, [removed('ptk-target')]],
    [{ delayMs: Date.UTC(2026, 0, 2) }, ['delayMs is over 30 years']],
    [{ delayMs: 10 * 366 * 86_400_000 }, []],
  ];

  test.each(messages)('of %j warns %j', async (message, texts) => {
    const { ptk, settled, warned } = started();
    for (const key of 'ab') await settled(ptk.publish('orders', { key, text: '', ...message }));
    expect(warned()).toEqual(containing(texts));
  });

  test.each<[Outgoing, string[]]>([
    ...messages,
    // No warning is expected, because `send` passes these attributes on to the delay function.
    [{ delayMs: 5, attributes: { 'ptk-target': 'audit', 'ptk-delay-id': 'a' } }, []],
  ])('that sends %j from a handler warns %j', async (message, texts) => {
    const { ptk, settled, advance, warned } = started();
    let sent = 0;
    await settled(
      ptk.subscribe(
        'orders',
        async (_, { send }) => {
          await send({ topic: 'mails', text: '', ...message });
          sent += 1;
        },
        { transaction: true },
      ),
    );
    await settled(ptk.publish('orders', { text: '' }));
    await advance(5_000);
    expect([sent, warned()]).toEqual([1, containing(texts)]);
  });

  test('that schedules with ptk-delay-id, or reschedules by a time as delayMs, warns', async () => {
    const { ptk, settled, warned } = started();
    const message = { id: 'a', text: '', attributes: { 'ptk-delay-id': 'b' } };
    await settled(ptk.delays.schedule('orders', message, { everyMs: 60_000 }));
    await settled(ptk.delays.reschedule('a', { delayMs: Date.UTC(2026, 0, 2) }));
    expect(warned()).toEqual(containing([removed('ptk-delay-id'), 'delayMs is over 30 years']));
  });
});
