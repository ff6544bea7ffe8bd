/**
 * `npm run soak` sends a million messages through the built deployables. 5 % are delivered twice
 * and 5 % late, and a process gets `kill -9` each minute. `--kills N` instead spreads N kills
 * evenly over the messages, whatever the speed of the machine. `--seed N` seeds the faults.
 *
 * A kill would hide a memory leak, so two deployments each take half of the messages. The processes
 * of one deployment are killed in turn, and the heaps of the other are measured.
 */

import { parseArgs } from 'node:util';
import { PubSub } from '@google-cloud/pubsub';
import waitFor from 'p-wait-for';
import { createClient } from 'redis';
import { connect } from '../../src/connect/connect.ts';
import { createPublisher } from '../../src/low-level/publisher.ts';
import { pubsubPublisher } from '../../src/shared/backends/google/pubsub.ts';
import { cloudTasksClient } from '../../src/shared/backends/google/tasks-client.ts';
import { system } from '../../src/shared/core/time.ts';
import { environmentOf, projectId } from '../../tools/bench/emulator/project.ts';
import { startOurs } from '../../tools/bench/emulator/servers.ts';
import { seed as defaultSeed, seedOf } from '../support/runner/seed.ts';
import { startRedisServer } from '../support/servers/redis-server.ts';
import { until } from '../support/time/until.ts';
import { type Faults, faultsOf, grown, type Line, linesOfOrder, wayOf } from './decide.ts';
import { type Deployment, deploy, deployables } from './deployment.ts';

const { values } = parseArgs({
  options: {
    messages: { type: 'string', default: '1000000' },
    'kill-every': { type: 'string', default: '60' },
    kills: { type: 'string' },
    seed: { type: 'string' },
  },
});
/**
 * The number of messages per step of the run, which publishes one order to each of the two
 * deployments.
 */
const step = 2 * linesOfOrder;
const [messages, killEveryMs] = [Number(values.messages), Number(values['kill-every']) * 1_000];
if (!(messages > 0 && messages % (2 * step) === 0))
  throw new Error(`--messages is ${values.messages}; it must be a multiple of ${2 * step}`);
if (!(killEveryMs >= 1_000))
  throw new Error(`--kill-every is ${values['kill-every']}; it must be a number of seconds from 1`);
const plannedKills = values.kills === undefined ? undefined : Number(values.kills);
if (
  plannedKills !== undefined &&
  !(/^\d+$/.test(values.kills ?? '') && plannedKills < messages / step)
)
  throw new Error(`--kills is ${values.kills}; it must be a whole number below ${messages / step}`);
const seed = values.seed === undefined ? defaultSeed : seedOf(values.seed);
console.log(`seed ${seed}`);
const firstLook = Math.min(10_000, messages / 2);
const mostBacklog = 800;
const messagesPerSweep = 2_000;
/** A message counts as lost if no handler has recorded it after this wait. */
const patienceMs = 180_000;

process.once('SIGTERM', () => process.exit(1));
// A large heap: the emulator keeps a record and an outbox entry for each sequenced message.
const emulator = await startOurs(['--max-old-space-size=4000'], [`--seed=${seed}`]);
const redisServer = await startRedisServer();
process.once('exit', () => void redisServer.kill());
const redis = await createClient({ url: redisServer.url }).connect();
const environment = {
  ...environmentOf(emulator),
  REDIS_URL: redisServer.url,
  METADATA_SERVER_DETECTION: 'none',
};
// Google's clients read the emulators' addresses only from process.env.
Object.assign(process.env, environment);
const ask = async <T>(path: string, init?: RequestInit) =>
  (await fetch(`http://${emulator.addresses.pubsub}${path}`, init)).json() as Promise<T>;
const pubsub = new PubSub({ projectId });
const tasks = cloudTasksClient(projectId, emulator.addresses.tasks);
const [killed, weighed] = await Promise.all([
  deploy('killed', pubsub, tasks, environment),
  deploy('weighed', pubsub, tasks, environment),
]);
const both = [killed, weighed];
const ptk = await connect({ projectId, pubsub, relay: false });
const rules = [
  { kind: 'duplicate', probability: 0.05 },
  { kind: 'reorder', probability: 0.05, delayMs: 100 },
];
await ask('/faults', { method: 'PUT', body: JSON.stringify(rules) });

const beganAtMs = performance.now();
const seconds = () => Math.round((performance.now() - beganAtMs) / 1_000);
let published = 0;
let kills = 0;
const sweepAll = () => Promise.all(both.map(({ sweep }) => sweep()));

await runUntil(firstLook);
const before = await weighed.heapsMb();
const faults = await runUntil(messages);
const after = await weighed.heapsMb();
const { counts } = await ask<{ counts: Record<string, number> }>('/faults');
const leaking = grown(before, after);
for (const name of leaking) console.log(`the heap of ${name} has grown`);
const heapMb = { [firstLook]: before, [messages]: after };
console.log(
  JSON.stringify({
    soak: {
      messages,
      duplicates: counts.duplicate,
      disordered: counts.reorder,
      kills,
      ...faults,
      heapMb,
      seconds: seconds(),
    },
  }),
);
// All child processes end when this process exits.
process.exit(leaking.length + faults.lost + faults.doubled + faults.outOfOrder > 0 ? 1 : 0);

/** Checked after each step, so that a kill happens while messages are in flight. */
function isKillDue(): boolean {
  if (plannedKills === undefined) return performance.now() - beganAtMs >= (kills + 1) * killEveryMs;
  return kills < plannedKills && published + step >= ((kills + 1) * messages) / (plannedKills + 1);
}

async function killNext(): Promise<void> {
  const victim = killed.processes[kills++ % deployables.length];
  console.log(`${seconds()} s, ${published} messages: kill -9 of ${victim?.deployable}`);
  const logged = both.flatMap(({ processes }) => processes.flatMap(({ log }) => log));
  for (const [line, { length }] of Map.groupBy(logged, ({ message, reason = '' }) =>
    `${message} ${reason}`.replace(/\d+/g, 'N'),
  ))
    console.log(`  logged ${length} times so far: ${line}`);
  await victim?.kill();
  await victim?.restart();
}

/** Publishes until the total reaches `count` messages, and waits until they are handled. */
async function runUntil(count: number): Promise<Faults> {
  for (; published < count; published += step) {
    await backlogBelow(mostBacklog);
    await Promise.all(both.map((deployment) => publishOrder(deployment, published / step)));
    if (isKillDue()) await killNext();
    // Not awaited: the sweep runs during the traffic, like a scheduled call, and never rejects.
    if (published % messagesPerSweep === 0) void sweepAll();
  }
  await backlogBelow(1);
  const isBooked = async () => {
    await sweepAll();
    return (await audit()).lost === 0;
  };
  // On a timeout the audit below reports what is missing.
  await waitFor(isBooked, {
    interval: 1_000,
    timeout: { milliseconds: patienceMs, fallback: () => {} },
  });
  // Copies that are still in flight could book a line twice.
  await backlogBelow(1);
  return audit();
}

function backlogBelow(limit: number): Promise<void> {
  const isBelow = async () => (await ask<{ messages: number }>('/backlog')).messages < limit;
  return until(`the subscriptions have fewer than ${limit} messages`, isBelow, patienceMs);
}

function publishOrder({ name, topicOf }: Deployment, number: number): Promise<unknown> {
  const [order, way] = [`${name}-${number}`, wayOf(number)];
  const lines = Array.from({ length: linesOfOrder }, (_, line) => ({
    key: `${order}/${line}`,
    json: { order, line } satisfies Line,
  }));
  if (way !== 'delay')
    return ptk.publish(
      topicOf(way),
      way === 'fifo' ? lines.map((line) => ({ ...line, stream: order })) : lines,
    );
  const publish = createPublisher({
    publisher: pubsubPublisher(pubsub),
    topic: topicOf(way),
    system,
  });
  return Promise.all(lines.map((line) => publish({ ...line, delayMs: 2_000 })));
}

async function audit(): Promise<Faults> {
  const { docs } = await ptk.firestore.collection('orders').get();
  const booked = new Map<string, readonly string[]>(
    docs.map((order) => [order.id, order.get('lines')]),
  );
  const sum = { lost: 0, doubled: 0, outOfOrder: 0 };
  for (let number = 0; number < published / step; number++)
    for (const { name } of both) {
      const entries =
        booked.get(`${name}-${number}`) ?? (await redis.lRange(`${name}-${number}`, 0, -1));
      const found = faultsOf(
        wayOf(number),
        entries.map((entry) => Number.parseInt(entry, 10)),
      );
      for (const kind of ['lost', 'doubled', 'outOfOrder'] as const) sum[kind] += found[kind];
    }
  return sum;
}
