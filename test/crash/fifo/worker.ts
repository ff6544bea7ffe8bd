import { createServer } from 'node:http';
import { Firestore } from '@google-cloud/firestore';
import { Duration, type Message, PubSub, type Subscription } from '@google-cloud/pubsub';
import { system } from '../../../src/shared/core/time.ts';
import { pubsubPublisher } from '../../../src/shared/google/pubsub.ts';
import { deadLetterTopic } from '../../../src/shared/transports/dead-letters.ts';
import { startPull } from '../../../src/shared/transports/pull.ts';
import { createPush } from '../../../src/shared/transports/push.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { startWalk, type Walk } from '../steps.ts';
import { operate } from './operator.ts';
import {
  ackDeadlineMs,
  acksKept,
  deadTopic,
  type Line,
  projectId,
  type SenderCell,
  taskOf,
  type WorkerPlan,
} from './plan.ts';
import { publishGroups, relayCell, relayOf } from './sending.ts';
import { createSubscriber } from './subscribing.ts';
import { createProcessTime } from './time.ts';

/** A worker process: `worker.ts PLAN`. */
const plan: WorkerPlan = JSON.parse(process.argv[2] ?? '');
const say = (line: Line) => console.log(JSON.stringify(line));
const fail = (error: unknown) => {
  say({
    said: 'failed',
    reason: error instanceof Error ? (error.stack ?? error.message) : String(error),
  });
  process.exit(1);
};
process.on('uncaughtException', fail);

/**
 * A process that stops has all of its cells at once; one that goes on with them is not to choke on
 * them.
 */
const concurrency = plan.mode === 'work' ? 50 : 1_000;

const db = new Firestore({ projectId });
const pubsub = new PubSub({ projectId });
const time = createProcessTime(plan.startMs);
const publisher = time.tracked(pubsubPublisher(pubsub));
const parts = { db, publisher, time };
const deadLetters = deadLetterTopic(publisher, deadTopic);
const subscriber = createSubscriber({ db, deadLetters, plan, time, say });

const ackDeadline = Duration.from({ milliseconds: ackDeadlineMs });
const subscriptions = plan.subscriptions.map((name) => {
  const subscription = pubsub.subscription(name, {
    streamingOptions: { maxStreams: 1 },
    flowControl: { maxMessages: concurrency },
    minAckDeadline: ackDeadline,
    maxAckDeadline: ackDeadline,
  });
  if (plan.mode === 'stop') subscription.on('message', keepAck);
  // The pull has the machine's clock, like the client. It uses it only to delay nacks, and to give
  // a delivery up after an hour.
  startPull({
    subscription,
    handle: subscriber.handle,
    deadLetters,
    system,
    log: silentLog,
    options: { concurrency },
  });
  return subscription;
});
say({ said: 'ready', pid: process.pid, url: await serve() });

await Promise.all([
  ...plan.publishers.map((cell) =>
    walked(cell, (walk) =>
      publishGroups(parts, cell, walk, ({ key, sequence }) =>
        say({ said: 'numbered', cell: cell.cell, key, sequence }),
      ),
    ),
  ),
  ...plan.relays.map((cell) => walked(cell, (walk) => relayCell(parts, cell, walk))),
  ...(plan.keepsRelaying ? [relayed()] : []),
  ...(plan.operator
    ? [operate(plan.operator, { db, pubsub, time, deadLetters, sweep: subscriber.sweep, say })]
    : []),
  ...plan.sweeps.map((consumer) => again(() => subscriber.sweep(consumer))),
]).catch(fail);

async function walked(cell: SenderCell, work: (walk: Walk) => Promise<unknown>): Promise<void> {
  const stop = plan.mode === 'walk' ? 'nowhere' : cell.stop;
  const walk = startWalk(stop, () => say({ said: 'stopped', cell: cell.cell }));
  await work(walk);
  await walk.step('all done');
  say({ said: 'ended', cell: cell.cell, steps: walk.steps });
}

/** Two relays make the first pass at once: another process may start too late to meet this one. */
async function relayed(): Promise<never> {
  const [relay, rival] = [
    relayOf(parts, { without: 'nothing' }),
    relayOf(parts, { without: 'nothing' }),
  ];
  await Promise.allSettled([relay(), rival()]);
  return again(relay);
}

/** One pass now, and one at every tick, whether or not the last one failed. */
async function again(pass: () => Promise<unknown>): Promise<never> {
  for (;;) {
    await pass().catch(() => {});
    await time.nextTick();
  }
}

/** The client collects acks before it sends them. The process of this cell dies before that. */
function keepAck(message: Message): void {
  if (taskOf(message).stop === acksKept) message.ackWithResponse = async () => 'SUCCESS';
}

/**
 * Sends the acks and nacks that the client has collected. It has no public method for that but
 * `close`.
 */
function flushed(subscription: Subscription): Promise<void> {
  return Reflect.get(subscription, '_subscriber')._waitForFlush();
}

/** Takes pushes, and the driver's requests about time. */
async function serve(): Promise<string> {
  const push = createPush({ handle: subscriber.handle, deadLetters, log: silentLog });
  const server = createServer(async (request, response) => {
    const chunks: Buffer[] = [];
    try {
      for await (const chunk of request) chunks.push(chunk);
    } catch {
      // The emulator broke the push off at its ack deadline.
      return;
    }
    const body = JSON.parse(Buffer.concat(chunks).toString());
    if (request.url === '/rest') {
      await time.rest();
      await Promise.all(subscriptions.map(flushed));
    } else if (request.url === '/skip') time.skipTo(body);
    else if (request.url === '/advance') time.advanceTo(body);
    else response.statusCode = (await push({ headers: request.headers, body })).status;
    response.end();
  });
  // Otherwise the server might close a connection while a request is on its way.
  server.keepAliveTimeout = 0;
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  return `http://127.0.0.1:${typeof address === 'object' ? address?.port : ''}/`;
}
