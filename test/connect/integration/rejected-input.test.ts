import { expect, test } from 'vitest';
import { push } from '../../support/clients/pushes.ts';
import { connections, recorder } from '../../support/setups/connected.ts';

const { connectedAnew } = connections();

test.each(['googleUserId', 'Google-Campaign'])(
  'the reserved attribute name %s is rejected before anything is stored',
  async (name) => {
    const ptk = await connectedAnew();
    const message = { key: 'k', json: {}, attributes: { [name]: '17' } };
    const calls = [
      () => ptk.publish('signups', message),
      () => ptk.publish('signups', { ...message, stream: 's' }),
      () => ptk.publish('signups', { ...message, delayMs: 60_000 }),
      () => ptk.delays.schedule('signups', { ...message, id: 'a' }, { everyMs: 60_000 }),
      () => ptk.transaction((transaction) => ptk.publish('signups', message, { transaction })),
    ];
    for (const call of calls)
      await expect(call()).rejects.toMatchObject({
        code: 'MALFORMED_MESSAGE',
        message: expect.stringContaining(name),
      });
    expect(await ptk.publish('signups', { key: 'k', json: {}, stream: 's' })).toMatchObject({
      sequence: 1,
    });
    await expect(ptk.pubsub.topic('signups').publishMessage(message)).rejects.toMatchObject({
      code: 3,
    });
  },
);

test('an event that is not from Pub/Sub is rejected by its type', async () => {
  const ptk = await connectedAnew();
  const { got, handle } = recorder();
  const receiver = await ptk.receive('chats', handle, { token: 'platform' });
  const [type, data] = ['com.example.chat.posted', { message: { messageId: '1', text: 'hello' } }];
  const event = { specversion: '1.0', id: '1', type, data };
  const refusal = /com\.example\.chat\.posted.*Pub\/Sub/;
  await expect(receiver.event(event)).rejects.toThrow(refusal);
  await expect(receiver.event({ ...event, data: { bucket: 'photos' } })).rejects.toThrow(refusal);
  await expect(receiver.event(data, { eventId: '1', eventType: type })).rejects.toThrow(refusal);
  expect(await push(receiver, event, { 'content-type': 'application/cloudevents+json' })).toBe(400);
  expect(await push(receiver, data, { 'ce-id': '1', 'ce-type': type })).toBe(400);
  expect(got).toEqual([]);

  // The same event type is accepted as an attribute of a real Pub/Sub message, which may carry any
  // event.
  expect(
    await push(receiver, 'carried', { 'x-goog-pubsub-message-id': '2', 'ce-type': type }),
  ).toBe(204);
  expect(got).toEqual(['carried']);
});
