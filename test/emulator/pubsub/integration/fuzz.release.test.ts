import { afterAll } from 'vitest';
import { manualTime } from '../../../../src/emulator/core/time.ts';
import { fuzzService } from '../../../support/clients/fuzz-service.ts';
import { wireService } from '../../../support/clients/wire-client.ts';
import { refusingAddress } from '../../../support/servers/refusing-port.ts';
import { embeddedPubsub } from '../../support/pubsub-targets.ts';

const embedded = await embeddedPubsub(manualTime());
afterAll(embedded.stop);
const { client, methods, ask } = wireService('pubsub', embedded.target.address);

const project = 'projects/fuzz';
const nobody = await refusingAddress();
const [topic, dead, endpoint] = [
  `${project}/topics/orders`,
  `${project}/topics/dead`,
  `http://${nobody}/`,
];
const [plain, ordered, once, pushed] = ['plain', 'ordered', 'once', 'pushed'].map(
  (id) => `${project}/subscriptions/${id}`,
);
const subscriptions = [plain, ordered, once, pushed].map(String);
const snapshots = [`${project}/snapshots/kept`, `${project}/snapshots/new`];
const masks = [
  'labels',
  'ack_deadline_seconds',
  'push_config',
  'message_retention_duration',
  'dead_letter_policy',
  'retry_policy',
];

fuzzService({
  name: 'Pub/Sub',
  client,
  methods,
  plausible: {
    'Topic.name': [topic, `${project}/topics/new`],
    'Subscription.name': [...subscriptions, `${project}/subscriptions/new`],
    'CreateSnapshotRequest.name': snapshots,
    'Snapshot.name': snapshots,
    snapshot: snapshots,
    target: [],
    topic: [topic, dead],
    messages: [],
    data: ['a'],
    attributes: [],
    updateMask: [],
    returnImmediately: [],
    maxMessages: [],
    ackDeadlineSeconds: [],
    deadLetterTopic: [dead],
    subscription: subscriptions,
    project: [project],
    pageToken: ['', '1'],
    paths: [...masks, ...masks, 'filter', 'state', 'pushConfig'],
    pushEndpoint: ['', endpoint, 'http://[', `ftp://${nobody}/`],
    filter: [
      '',
      'attributes:a',
      'NOT attributes.a = "b"',
      'hasPrefix(attributes.a, "")',
      '((attributes:a',
      'attributes.a != "\\',
    ],
    ackIds: ['1', '2', 'orders-1'],
    orderingKey: ['', 'k'],
    'attributes.key': ['a', 'x-goog-version'],
  },
  async prepare() {
    embedded.reset();
    for (const name of [topic, dead]) await ask('CreateTopic', { name });
    await ask('CreateSubscription', {
      topic,
      name: plain,
      deadLetterPolicy: { deadLetterTopic: dead },
    });
    await ask('CreateSubscription', { topic, name: ordered, enableMessageOrdering: true });
    await ask('CreateSubscription', { topic, name: once, enableExactlyOnceDelivery: true });
    // Nothing listens at the push endpoint. Without a back-off, each failed push is retried at
    // once.
    const retryPolicy = { minimumBackoff: { seconds: 600 } };
    await ask('CreateSubscription', {
      topic,
      name: pushed,
      pushConfig: { pushEndpoint: endpoint },
      retryPolicy,
    });
    await ask('CreateSnapshot', { name: snapshots[0], subscription: plain });
  },
  live: () => ask('ListTopics', { project }),
  waiting: ['Pull'],
});
