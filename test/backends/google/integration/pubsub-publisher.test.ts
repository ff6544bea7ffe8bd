import { PubSub } from '@google-cloud/pubsub';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { createPublisher } from '../../../../src/low-level/publisher.ts';
import { pubsubPublisher } from '../../../../src/shared/backends/google/pubsub.ts';
import { listenTo } from '../../../support/clients/received.ts';
import { newProjectId } from '../../../support/data/unique-names.ts';
import { type Backend, startBackend } from '../../../support/servers/backend.ts';
import { patientSystem as system } from '../../../support/time/patient-system.ts';

let backend: Backend;
let pubsub: PubSub;
let projectId: string;

beforeAll(async () => {
  backend = await startBackend();
});
beforeEach(() => {
  projectId = newProjectId();
  pubsub = new PubSub({ projectId, apiEndpoint: backend.pubsub.address });
  return () => pubsub.close();
});
afterAll(() => backend.close());

describe('Publisher on Pub/Sub', () => {
  test('publishes byte for byte, and returns the message ids in order', async () => {
    await pubsub.createTopic('bytes');
    const inbox = await listenTo(pubsub, 'bytes');
    const data = Uint8Array.from([0, 255, 128]);
    const attributes = { text: 'a {{projectId}} b', 'ptk-key': 'k' };
    const ids = await pubsubPublisher(pubsub).publish('bytes', [
      { data, attributes },
      { data: Buffer.from('{{projectId}}'), attributes: {} },
    ]);
    const received = await inbox.count(2);
    expect(ids).toEqual(expect.arrayContaining(received.map(({ id }) => id)));
    const [first, second] = ids.map((id) => received.find((message) => message.id === id));
    expect([[...(first?.data ?? [])], first?.attributes]).toEqual([[0, 255, 128], attributes]);
    expect(`${second?.data}`).toBe('{{projectId}}');
    await inbox.close();
  });

  test('a missing topic is retryable; a rejected message is not', async () => {
    await pubsub.createTopic('strict');
    const publisher = pubsubPublisher(pubsub);
    const message = { data: Buffer.from('x'), attributes: {} };
    await expect(publisher.publish('nowhere', [message])).rejects.toMatchObject({
      code: 'SERVICE_UNAVAILABLE',
    });
    await expect(
      publisher.publish('strict', [{ data: Buffer.alloc(0), attributes: {} }]),
    ).rejects.toMatchObject({ code: 'REFUSED' });
    const full = `projects/${projectId}/topics/strict`;
    expect(await publisher.publish(full, [message])).toHaveLength(1);
  });

  test('a string, a JSON value and a typed array view arrive unchanged', async () => {
    await pubsub.createTopic('bodies');
    const inbox = await listenTo(pubsub, 'bodies');
    const publish = createPublisher({
      publisher: pubsubPublisher(pubsub),
      topic: 'bodies',
      system,
    });
    await Promise.all([
      publish({ data: 'order123' }),
      publish({ json: { id: 17 } }),
      publish({ data: Uint16Array.of(1, 0x6261).subarray(1) }),
    ]);
    expect((await inbox.count(3)).map(({ data }) => `${data}`).sort()).toEqual([
      'ab',
      'order123',
      '{"id":17}',
    ]);
    await inbox.close();
  });

  test('publishing on a closed client fails with SERVICE_UNAVAILABLE', async () => {
    await pubsub.createTopic('strict');
    const closed = new PubSub({ projectId, apiEndpoint: backend.pubsub.address });
    await closed.close();
    const publishing = pubsubPublisher(closed).publish('strict', [
      { data: Buffer.from('x'), attributes: {} },
    ]);
    await expect(publishing).rejects.toMatchObject({ code: 'SERVICE_UNAVAILABLE' });
  });
});
