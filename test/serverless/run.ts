import { join } from 'node:path';
import { type FaultRule, seededRandom } from '../../src/emulator/core/faults.ts';
import { startFreezingHost } from '../support/servers/freezing-host/host.ts';
import { until } from '../support/time/until.ts';
import { queue, startShopCloud, subscriptionOf, token } from './cloud.ts';
import { type Effect, type Planned, type Run, verdictOf } from './verdict.ts';

export type ServerlessOptions = {
  readonly messages: number;
  readonly seed: number;
  /**
   * What wakes the service for background work: a Cloud Tasks queue (`tasks`), or only a scheduled
   * request (`tick`).
   */
  readonly wake: 'tasks' | 'tick';
  /** The approximate number of handled messages after which an instance is ended. */
  readonly endEvery: number;
  readonly onProgress?: (effects: number) => void;
  readonly onLine?: (line: string, instance: number) => void;
};

const rules: readonly FaultRule[] = [
  { kind: 'duplicate', resource: 'shipping', probability: 0.15 },
  { kind: 'reorder', resource: 'shipping', probability: 0.3, delayMs: 500 },
  { kind: 'lost-push-answer', probability: 0.02 },
  { kind: 'double-dispatch', probability: 0.1 },
];
const groupSize = 10;
const publishers = 4;
const tickMs = 3_000;
/**
 * How long the run may make no progress. A killed instance can keep Firestore's locks for a minute.
 */
const stuckMs = 240_000;

/**
 * Runs a service on a simulated Cloud Run that freezes instances between requests, and ends
 * instances at random. The emulator runs in production mode, behind TLS.
 */
export async function runServerless(options: ServerlessOptions) {
  const { messages, seed, wake, endEvery, onLine, onProgress } = options;
  const random = seededRandom(seed);
  const cloud = await startShopCloud({ seed, rules });
  const { emulator } = cloud;
  const host = await startFreezingHost({
    args: [join(import.meta.dirname, 'service.mjs')],
    env: (url) => ({
      ...cloud.env,
      ...(wake === 'tasks' && {
        TASK_QUEUES: queue,
        RELEASE_URL: url,
        RELEASE_ACCOUNT: token.account,
      }),
    }),
    concurrency: 20,
    maxInstances: 3,
    idleMs: 5_000,
    seed,
    ...(onLine && { onLine }),
  });
  const planned: Planned[] = [];
  const effects = () =>
    Object.values(emulator.firestore.collection('effects')) as unknown as Effect[];
  const sent = () =>
    new Set(
      emulator.pubsub
        .messages(subscriptionOf('shipped'))
        .map(({ message }) => Buffer.from(message.data).toString()),
    );

  /**
   * Creates a publisher's next message. Half of the messages go to one of the publisher's five
   * streams.
   */
  const messageOf = (publisher: number) => {
    const key = `order-${planned.length}`;
    const stream = random() < 0.5 ? `customer-${publisher}-${Math.floor(random() * 5)}` : undefined;
    const soon = (share: number) =>
      random() < share ? Date.now() + 1_000 + Math.floor(random() * 4_000) : undefined;
    const deliverAt = !stream ? soon(0.2) : undefined;
    const json = { failsOnce: random() < 0.12, waitsUntilMs: soon(0.06), sends: random() < 0.1 };
    const position = stream ? planned.filter((earlier) => earlier.stream === stream).length : 0;
    planned.push({
      key,
      position,
      sends: json.sends,
      ...(stream && { stream }),
      ...(deliverAt && { deliverAt }),
    });
    return { key, stream, deliverAt, json };
  };
  const publish = async (publisher: number) => {
    while (planned.length < messages) {
      const group = Array.from({ length: Math.min(groupSize, messages - planned.length) }, () =>
        messageOf(publisher),
      );
      const body = JSON.stringify({ messages: group, inTransaction: random() < 0.5 });
      const place = async () =>
        (await fetch(`${host.url}/orders`, { method: 'POST', body })).status === 204;
      for (let times = random() < 0.1 ? 2 : 1; times > 0; times--)
        await until('the orders are placed', place, stuckMs, 500);
    }
  };

  const schedule =
    wake === 'tick'
      ? setInterval(() => void cloud.call(`${host.url}/work`).catch(() => {}), tickMs)
      : undefined;
  let ends = 0;
  let progress = { count: 0, atMs: Date.now() };
  const isOver = () => {
    const count = effects().length;
    if (count > progress.count) {
      progress = { count, atMs: Date.now() };
      onProgress?.(count);
    }
    if (count >= (ends + 1) * endEvery && (ends === 0 || count < messages))
      void host.endRandom(ends++ % 2 === 0 ? 'SIGKILL' : 'SIGTERM');
    if (Date.now() - progress.atMs > stuckMs) return true;
    const isDelivered =
      count >= messages && emulator.pubsub.backlog(subscriptionOf('shipping')) === 0;
    return isDelivered && verdictOf(planned, effects(), [], sent()).lost === 0;
  };
  try {
    await cloud.pushTo(`${host.url}/pubsub`);
    await Promise.all([
      ...Array.from({ length: publishers }, (_, index) => publish(index)),
      until('all is handled', isOver, 3_600_000, 500),
    ]);
    clearInterval(schedule);
    await host.endAll('SIGTERM');
    const runs = host.lines.flatMap((line): Run[] =>
      line.startsWith('{"run"') ? JSON.parse(line) : [],
    );
    return {
      messages,
      wake,
      effects: effects().length,
      ...verdictOf(planned, effects(), runs, sent()),
      delayed: planned.filter(({ deliverAt }) => deliverAt).length,
      retried: new Set(runs.filter(({ attempt }) => attempt > 1).map(({ run }) => run)).size,
      faults: emulator.faults.counts(),
      instances: host.exits.length,
      killed: host.exits.filter(({ sent: signal }) => signal === 'SIGKILL').length,
      /** Instances that had not exited 10 s after SIGTERM. */
      overran: host.exits.filter(({ overran }) => overran).length,
      // The calls that IAM denied. `connect` tries to read its queue's settings but does not need
      // that permission, so those denials are ignored.
      denied: emulator
        .permissionsDenied()
        .filter(({ permission }) => permission !== 'cloudtasks.queues.get'),
    };
  } finally {
    clearInterval(schedule);
    await host.close();
    await cloud.close();
  }
}
