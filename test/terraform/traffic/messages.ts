import { Firestore } from '@google-cloud/firestore';
import { PubSub } from '@google-cloud/pubsub';
import { checkEffects, type Effect } from '../../../demo/check.ts';
import { dueAttribute, readDeliveries } from '../../../demo/input.ts';
import { publishAll } from '../../../demo/publish.ts';
import { type FaultRule, seededRandom } from '../../../src/emulator/core/faults.ts';
import { firestoreStreamStore } from '../../../src/shared/backends/firestore/streams.ts';
import { pubsubPublisher } from '../../../src/shared/backends/google/pubsub.ts';
import { attribute } from '../../../src/shared/core/message.ts';
import { system } from '../../../src/shared/core/time.ts';
import type { StreamStore } from '../../../src/shared/outbox/store.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { until } from '../../support/time/until.ts';
import type { Stage } from '../hooks/stage.ts';
import { text, type Value } from '../provider/values.ts';

export type TrafficEnv = {
  readonly projectId: string;
  /** Outputs of the root module. */
  readonly outputs: Readonly<Record<string, unknown>>;
  readonly stage: Stage;
};

/** The stream store of a publisher that uses the deployment's database. */
export function openStreams({ projectId, outputs, stage }: TrafficEnv): {
  readonly streams: StreamStore<unknown>;
  close(): Promise<void>;
} {
  if (stage.cloudSql) return stage.cloudSql.postgres.database.openStore({ system, log: silentLog });
  const databaseId = text(outputs.firestore_database as Value) || '(default)';
  const host = stage.emulator.firestore.address;
  const db = new Firestore({ projectId, databaseId, host, ssl: false });
  return { streams: firestoreStreamStore(db, system.clock), close: () => db.terminate() };
}

const chaos = 0.5;
/**
 * Faults for the push subscriptions and for Cloud Tasks. The subscriptions behind the sinks get no
 * faults, because the test compares their contents.
 */
const faultsOf = (subscriptions: readonly string[]): FaultRule[] => [
  ...subscriptions.flatMap((resource): FaultRule[] => [
    { kind: 'duplicate', probability: 0.15, resource },
    { kind: 'reorder', probability: 0.15, delayMs: 1_500, resource },
  ]),
  { kind: 'answer-lost', rpc: 'CloudTasks.CreateTask', probability: 0.1 },
  { kind: 'double-dispatch', probability: 0.1 },
];
/** The scheduler jobs run during the traffic, each time this many more messages have arrived. */
const messagesPerSchedule = 50;
/**
 * Only guards against a hang. A nacked message waits for the deployment's real backoff, which
 * starts at 10 s.
 */
const timeoutMs = 300_000;

/**
 * Sends the first `count` of the demo's messages, while the broker duplicates and reorders them.
 * They include messages with and without a stream, duplicates and delayed messages. Streams are
 * used only if fifo is deployed, and delays only if the delay function is.
 *
 * @returns the number of messages, after checking that each passed the dedup function once, that
 * streams left fifo in order, and that no message was early
 * @throws Error that lists the lost, duplicated, out-of-order and early messages
 */
export async function traffic(
  { projectId, outputs, stage }: TrafficEnv,
  count: number,
): Promise<number> {
  const { pubsub: broker, tasks, faults: plan } = stage.emulator;
  const {
    final = '',
    delayed,
    dedup_out: dedupOut,
    fifo_out: fifoOut,
  } = outputs.topics as Record<string, string>;
  const pubsub = new PubSub({ projectId, apiEndpoint: broker.address, emulatorMode: true });
  const store = openStreams({ projectId, outputs, stage });
  // Use streams only with the fifo function, because nothing else relays a publisher's outbox.
  const deliveries = readDeliveries(1, chaos, seededRandom(plan.seed))
    .slice(0, count)
    .map((delivery) => ({
      ...delivery,
      stream: fifoOut ? delivery.stream : undefined,
      delayMs: delayed ? delivery.delayMs : undefined,
    }));
  const behind = [
    { topic: dedupOut, name: 'behind-dedup', inStreams: false, sent: deliveries },
    {
      topic: fifoOut,
      name: 'behind-fifo',
      inStreams: true,
      sent: deliveries.filter(({ stream }) => stream !== undefined),
    },
  ].flatMap(({ topic, name, ...rest }) =>
    topic ? [{ ...rest, topic, name: `projects/${projectId}/subscriptions/${name}` }] : [],
  );
  if (behind.length === 0) throw new Error('the deployment has no output topic to check');
  for (const { topic, name } of behind) await pubsub.topic(topic).createSubscription(name);

  const total = behind.reduce((sum, { sent: { length } }) => sum + length, 0);
  const come = () => behind.reduce((sum, { name }) => sum + broker.messages(name).length, 0);
  const pushing = Object.values(outputs.subscriptions as Record<string, string>);
  const isDrained = () =>
    pushing.every((name) => broker.backlog(name) === 0) && tasks.pending().length === 0;
  let scheduledAtCount = -messagesPerSchedule;
  const isOver = async () => {
    // Stops waiting once the expected number of messages has arrived and every duplicate is acked.
    if (isDrained() && come() >= total) return true;
    // Runs the scheduled jobs periodically, and also when messages are missing and none is in
    // flight, because then only those jobs can deliver them.
    if (isDrained() || come() >= scheduledAtCount + messagesPerSchedule) {
      scheduledAtCount = come();
      await Promise.allSettled(
        stage.cloud
          .all('google_cloud_scheduler_job')
          .map(({ values }) => stage.fire(text(values.name))),
      );
    }
    return false;
  };
  plan.replace(faultsOf(pushing));
  try {
    await publishAll(deliveries, pubsubPublisher(pubsub), store.streams, {
      final,
      delayed: delayed ?? final,
      plain: final,
    });
    // A list of lost messages explains a hang better than the timeout, so it is reported first.
    const hang = await until(
      'all messages have arrived and every copy is acked',
      isOver,
      timeoutMs,
      200,
    ).catch((error: unknown) => error);
    for (const { name, inStreams, sent: expected } of behind) {
      const { lost, doubled, outOfOrder, early } = checkEffects(
        expected.map(({ key }) => key),
        effectsOf(broker.messages(name), inStreams),
      );
      if (lost + doubled + outOfOrder + early > 0)
        throw new Error(
          `of ${expected.length} in ${name} ${lost} are lost, ${doubled} doubled, ${outOfOrder} out of order, ${early} early`,
        );
    }
    if (hang) throw hang;
    return deliveries.length;
  } finally {
    plan.replace([]);
    for (const { name } of behind) await pubsub.subscription(name).delete();
    await Promise.all([pubsub.close(), store.close()]);
  }
}

type Held = ReturnType<Stage['emulator']['pubsub']['messages']>;

/**
 * The received messages in publish order. With `inStreams`, messages without a stream are omitted,
 * because they bypass ordering and deduplication.
 */
const effectsOf = (held: Held, inStreams: boolean): Effect[] =>
  held.flatMap(({ message: { attributes, publishTime } }) => {
    const {
      [attribute.key]: key = '',
      [attribute.stream]: stream = '',
      [attribute.sequence]: seq = '0',
    } = attributes;
    if (inStreams && stream === '') return [];
    const dueMs = Date.parse(attributes[dueAttribute] ?? '') || 0;
    const committedAt = {
      seconds: Number(publishTime.seconds),
      nanoseconds: publishTime.nanos ?? 0,
    };
    return [{ key, stream: inStreams ? stream : '', seq: Number(seq), dueMs, committedAt }];
  });
