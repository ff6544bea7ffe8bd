import { setImmediate as nextTurn } from 'node:timers/promises';
import { Firestore } from '@google-cloud/firestore';
import { type Message as Delivery, Duration, PubSub } from '@google-cloud/pubsub';
import type { VerdictHandler } from '../../../src/shared/core/delivery.ts';
import type { Message } from '../../../src/shared/core/message.ts';
import { system } from '../../../src/shared/core/time.ts';
import { startPull } from '../../../src/shared/transports/pull.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { type CellClock, cellClock } from './clock.ts';
import { createConsumer } from './consumers.ts';
import {
  heldAt,
  type Line,
  leaseMs,
  longestAckDeadlineMs,
  projectId,
  renewalAfterMs,
  storeTimeoutMs,
  type Task,
  taskOf,
  type WorkerPlan,
} from './plan.ts';
import type { StopAt } from './stops.ts';
import { createStores } from './stores.ts';
import type { Troubled } from './troubles.ts';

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
if (plan.clockAheadMs > 0) setClockAhead(plan.clockAheadMs);

const db = new Firestore({ projectId });
const stores = createStores(db, plan.redisUrls);

/** @returns how much time has passed for the cell while the sink held the post */
async function post(name: string): Promise<number> {
  const response = await fetch(plan.sinkUrl, { method: 'POST', body: name });
  return Number(await response.text());
}

const never = new Promise<never>(() => {});
const stopOf =
  ({ cell, stop }: Task, clock: CellClock): StopAt =>
  async (point, write) => {
    if (!plan.stops) return;
    if (point === stop) {
      if (plan.renewsAtStop && point.endsWith('the effect')) clock.advance(renewalAfterMs);
      say({ said: 'stopped', cell, ...(write && { write }) });
      await never;
    }
    // The handler of a run that is to be renewed must go on.
    if (point === 'before the effect' && stop.startsWith('renewal')) {
      clock.advance(renewalAfterMs);
      await never;
    }
  };

/** The handler of a cell, and what happens once a delivery has its verdict, which is told then. */
type Consumer = {
  readonly handle: Promise<VerdictHandler>;
  readonly stopAt: StopAt;
  readonly judged: () => Promise<void>;
};
const consumers = new Map<string, Consumer>();
const consumerOf = (task: Task): Consumer => {
  const known =
    consumers.get(task.cell) ?? newConsumer(plan.hasTrouble ? task : { ...task, trouble: 'none' });
  consumers.set(task.cell, known);
  return known;
};
const newConsumer = (task: Task): Consumer => {
  const { cell, trouble, renewals } = task;
  const clock = cellClock();
  const stopAt = stopOf(task, clock);
  const givenUp = Promise.withResolvers<void>();
  const troubled: Troubled = {
    held: async () => clock.jump(await post(heldAt(task))),
    givenUp: givenUp.promise,
    async timeOut() {
      // The caller sets its timer after it has made the call.
      await nextTurn();
      clock.advance(storeTimeoutMs);
    },
    heldBack: (write) => say({ said: 'held back', cell, write }),
  };
  const effect = async () => {
    if (trouble === 'late renewal') clock.advance(renewalAfterMs);
    const passedMs = await post(cell);
    if (renewals === 'made') clock.advance(passedMs);
    else clock.jump(passedMs);
  };
  const parts = {
    db,
    stores,
    system: { ...system, clock },
    effect,
    countZombie: () => say({ said: 'zombie', cell }),
  };
  return {
    handle: createConsumer(parts, task, stopAt, troubled),
    stopAt,
    async judged() {
      givenUp.resolve();
      if (trouble === 'late claim' || trouble === 'late commit') await troubled.held();
    },
  };
};
const deliveries = new Map<string, Delivery>();

/** Resolves once Pub/Sub has applied the ack. The client's own `ack` only queues it. */
const ackNow = ({ messageId, subscription }: Message) =>
  new Promise<void>((resolve, reject) => {
    const reqOpts = { subscription, ackIds: [deliveries.get(messageId)?.ackId] };
    pubsub.request({ client: 'SubscriberClient', method: 'acknowledge', reqOpts }, (error) =>
      error ? reject(error) : resolve(),
    );
  });

const handle: VerdictHandler = async (message, context) => {
  const task = taskOf(message);
  const consumer = consumerOf(task);
  const { stopAt } = consumer;
  await stopAt('received');
  if (task.without === 'the ack after the handler') await ackNow(message).catch(fail);
  const verdict = await (await consumer.handle)(message, context);
  say({
    said: 'verdict',
    cell: task.cell,
    messageId: message.messageId,
    kind: verdict.kind,
    reason: verdict.reason,
  });
  await consumer.judged();
  await stopAt('verdict known');
  return verdict;
};

const pubsub = new PubSub({ projectId });
for (const name of plan.subscriptions) {
  const subscription = pubsub.subscription(name, {
    streamingOptions: { maxStreams: 1 },
    ...(plan.keepsAcks && { batching: { maxMilliseconds: leaseMs } }),
    // The emulator redelivers once per deadline while its time advances, so a worker that lives
    // through that takes the longest one.
    ...(!plan.stops && { minAckDeadline: Duration.from({ milliseconds: longestAckDeadlineMs }) }),
  });
  subscription.on('message', (delivery: Delivery) => {
    deliveries.set(delivery.id, delivery);
    const acked = delivery.ack.bind(delivery);
    delivery.ack = () => {
      acked();
      void consumerOf(delivery.attributes as unknown as Task).stopAt('ack called');
    };
  });
  const deadLetters = { publish: async () => fail('there is nothing to dead-letter') };
  startPull({ subscription, handle, deadLetters, system, log: silentLog });
}
say({ said: 'ready', pid: process.pid });

/** As on a machine whose clock is wrong: every `Date` of this process. */
function setClockAhead(aheadMs: number): void {
  const RealDate = Date;
  globalThis.Date = new Proxy(RealDate, {
    construct: (target, args, newTarget) =>
      Reflect.construct(target, args.length > 0 ? args : [target.now() + aheadMs], newTarget),
    get: (target, name, receiver) =>
      name === 'now' ? () => target.now() + aheadMs : Reflect.get(target, name, receiver),
  });
}
