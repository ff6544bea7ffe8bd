import { expect, test } from 'vitest';
import type { ConnectOptions, Receiver, Toolkit } from '../../../src/connect/api.ts';
import { recordIdOfCopy } from '../../../src/shared/failures/dead-letters/copies.ts';
import { envelope, lines, numbered, push, served } from '../../support/clients/pushes.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { connections } from '../../support/setups/connected.ts';

const { connectedAnew, connected, emulator, waitingKeys } = connections({ production: true });

type Handle = Parameters<Toolkit['receive']>[1];
const queues = ['projects/shop/locations/here/queues/retries'];
const retryPolicy = { minimumBackoff: { nanos: 1e8 }, maximumBackoff: { nanos: 2e8 } };

/**
 * Two instances behind a push subscription with a retry policy and a dead-letter policy.
 * `statuses` has their responses to pushes.
 */
async function service(handle: Handle, options: ConnectOptions, receiveOptions = {}) {
  const [receivers, statuses]: [Receiver[], number[]] = [[], []];
  let turn = 0;
  const url = await served(async (request, response) => {
    await receivers[turn++ % receivers.length]?.listener(request, response);
    if (!request.headers['x-cloudtasks-taskname']) statuses.push(response.statusCode);
  });
  const { log, logged } = lines();
  const ptk = await connectedAnew({ create: true, log, ...options });
  for (const topic of ['orders', 'of-policy', 'configured']) await ptk.pubsub.createTopic(topic);
  for (const name of ['of-policy', 'configured']) await ptk.pubsub.createSubscription(name, name);
  await ptk.pubsub.createSubscription('orders', 'shipping', {
    pushConfig: { pushEndpoint: url },
    ackDeadlineSeconds: 60,
    retryPolicy,
    deadLetterPolicy: {
      deadLetterTopic: `projects/${ptk.projectId}/topics/of-policy`,
      maxDeliveryAttempts: 5,
    },
  });
  for (const one of [ptk, await connected({ create: true, log, ...options })])
    receivers.push(await one.receive('shipping', handle, { token: 'platform', ...receiveOptions }));
  const nackWarnings = () => logged.filter((line) => line.startsWith('a push was nacked'));
  return { ptk, receivers: receivers as [Receiver, Receiver], statuses, nackWarnings };
}

const wakers: [string, ConnectOptions][] = [
  ['a queue', { cpu: 'requests', queues }],
  ['timers', { cpu: 'always' }],
];

test.each(wakers)(
  "with %s, a failing message is acked, outlasts its subscription's attempt limit, and reaches the configured topic",
  async (_, options) => {
    const attempts: unknown[] = [];
    const counts: unknown[] = [];
    const fail: Handle = ({ deliveryAttempt }, { attempt }) => {
      counts.push(deliveryAttempt);
      attempts.push(attempt);
      throw new Error('down');
    };
    const { ptk, statuses, nackWarnings } = await service(
      fail,
      {
        ...options,
        deadLetterTopic: 'configured',
      },
      { retry: { attempts: 6, minMs: 1, maxMs: 1 } },
    );
    await ptk.publish('orders', { key: 'a', text: 'a' });
    await expect.poll(() => waitingKeys('configured'), { interval: 100 }).toEqual(['a']);
    expect({ attempts, statuses, other: waitingKeys('of-policy'), warned: nackWarnings() }).toEqual(
      {
        attempts: [1, 2, 3, 4, 5, 6],
        statuses: [204],
        other: [],
        warned: [],
      },
    );
    // Retries that run from the database still get a `deliveryAttempt`.
    expect(counts).toEqual(attempts);

    // `dead-letters import` recognizes this message as the copy of a stored dead letter and skips
    // it, unless Pub/Sub has dead-lettered the message again. 0.7.0 marked its own such attributes.
    const [letter] = emulator().pubsub.messages(ptk.pubsub.subscription('configured').name);
    const attributes = letter?.message.attributes ?? {};
    const again = {
      ...attributes,
      CloudPubSubDeadLetterSourceDeliveryCount: '5',
      CloudPubSubDeadLetterSourceSubscription: 'shipping',
    };
    const marked = { ...again, 'ptk-dead-policy': 'shipping ' };
    expect([attributes, again, marked].map(recordIdOfCopy)).toEqual([
      expect.any(String),
      undefined,
      expect.any(String),
    ]);
  },
);

test.each([
  ['alone', {}],
  ['in a transaction', { transaction: true }],
  ['in a batch', { batch: { size: 1 } }],
])('a parked message of a stream has a deliveryAttempt %s', async (_, options) => {
  const counts: unknown[] = [];
  const handle: Handle = (input) => {
    if (counts.push([input].flat()[0]?.deliveryAttempt) < 2) throw new Error('down');
  };
  const { receivers } = await service(handle, { cpu: 'always' }, options);
  await push(receivers[0], { ...numbered(1), deliveryAttempt: 1 });
  await expect.poll(() => counts).toHaveLength(2);
  expect(counts).toEqual([1, 2]);
});

test('a failure in a stream is acked, and the stream continues in order', async () => {
  const runs: string[] = [];
  const handle: Handle = ({ key }, { attempt }) => {
    runs.push(key);
    if (key === 'n1' && attempt === 1) throw new Error('down');
  };
  const { receivers } = await service(handle, { cpu: 'requests', queues });
  expect([await push(receivers[0], numbered(1)), await push(receivers[1], numbered(2))]).toEqual([
    204, 204,
  ]);
  await expect.poll(() => runs).toEqual(['n1', 'n1', 'n2']);
});

test.each([
  ['succeeds', false, 1],
  ['fails', true, 2],
])(
  'a duplicate of a running message is acked, and runs only if needed when the first run %s',
  async (_, fails, expectedRuns) => {
    const [started, release] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    let runs = 0;
    const handle = async () => {
      if (++runs > 1) return;
      started.resolve();
      await release.promise;
      if (fails) throw new Error('down');
    };
    const { ptk, receivers } = await service(handle, { cpu: 'requests', queues });
    const first = push(receivers[0], envelope('a'));
    await started.promise;
    expect(await push(receivers[1], envelope('a'))).toBe(204);
    release.resolve();
    expect(await first).toBe(204);
    await expect.poll(() => storedIn(ptk, 'retries').count(), { interval: 200 }).toBe(0);
    expect(await push(receivers[1], envelope('a'))).toBe(204);
    expect(runs).toBe(expectedRuns);
  },
);

test('where nothing can wake a retry, failures are nacked, and one warning names the fix', async () => {
  const fail = () => Promise.reject(new Error('down'));
  const { receivers, nackWarnings } = await service(fail, { cpu: 'requests' });
  for (const key of ['a', 'b']) expect(await push(receivers[0], envelope(key))).toBe(500);
  expect(nackWarnings()).toEqual([expect.stringContaining('set TASK_QUEUES')]);
});

test('a paused receiver answers a wake-up with 409, which does not slow its queue', async () => {
  const { receivers } = await service(() => {}, { cpu: 'requests', queues });
  receivers[0].pause();
  const body = '{"ptkWake":1,"subscription":"shipping"}';
  expect(await push(receivers[0], body, { 'x-cloudtasks-taskname': 'wake' })).toBe(409);
});
