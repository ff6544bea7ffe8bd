import grpc from '@grpc/grpc-js';
import { encoderOf, rawClient } from './raw-client.ts';
import type { Addresses } from './servers.ts';

type Refused = {
  readonly service: keyof Addresses;
  readonly method: string;
  readonly request: Buffer;
};

const pubsub = encoderOf('@google-cloud/pubsub');
const firestore = encoderOf('@google-cloud/firestore');
const tasks = encoderOf('@google-cloud/tasks');

const topic = 'projects/bench/topics/refusals';
const database = 'projects/bench/databases/(default)';

const publish = (messages: readonly object[]): Refused => ({
  service: 'pubsub',
  method: '/google.pubsub.v1.Publisher/Publish',
  request: pubsub('google.pubsub.v1.PublishRequest', { topic, messages }),
});

/** Times the refusal of invalid requests. Each measure returns the ms of its slowest request. */
export async function openRefusals(addresses: Addresses) {
  const clients = {
    pubsub: rawClient(addresses.pubsub),
    firestore: rawClient(addresses.firestore),
    tasks: rawClient(addresses.tasks),
  };
  await clients.pubsub.unary(
    '/google.pubsub.v1.Publisher/CreateTopic',
    pubsub('google.pubsub.v1.Topic', { name: topic }),
  );
  const tooLong = {
    name: `${database}/documents/c/a`,
    fields: { a: { stringValue: 'a'.repeat(1_048_488) } },
  };
  const invalid: readonly Refused[] = [
    publish(Array.from({ length: 1_001 }, () => ({ data: Buffer.from('a') }))),
    {
      service: 'firestore',
      method: '/google.firestore.v1.Firestore/Commit',
      request: firestore('google.firestore.v1.CommitRequest', {
        database,
        writes: [{ update: tooLong }],
      }),
    },
    {
      service: 'tasks',
      method: '/google.cloud.tasks.v2.CloudTasks/CreateQueue',
      request: tasks('google.cloud.tasks.v2.CreateQueueRequest', {
        parent: 'projects/bench/locations/local',
        queue: { name: 'no name' },
      }),
    },
  ];
  const oversized = [publish([{ data: Buffer.alloc(11_000_000) }])];

  const slowestMs = async (requests: readonly Refused[]): Promise<number> => {
    let slowest = 0;
    for (const { service, method, request } of requests) {
      const startMs = performance.now();
      const code = await clients[service].unary(method, request).then(
        () => grpc.status.OK,
        (error: grpc.ServiceError) => error.code,
      );
      slowest = Math.max(slowest, performance.now() - startMs);
      if (code !== grpc.status.INVALID_ARGUMENT)
        throw new Error(`${method} answered ${grpc.status[code]}, not INVALID_ARGUMENT`);
    }
    return slowest;
  };
  return {
    invalidMs: () => slowestMs(invalid),
    oversizedMs: () => slowestMs(oversized),
    close() {
      for (const client of Object.values(clients)) client.close();
    },
  };
}
