import { basename } from 'node:path';
import { attribute } from '../../../../src/shared/core/message.ts';
import type { Publisher } from '../../../../src/shared/core/ports.ts';
import { deadLetterPolicyAttributes } from '../../../../src/shared/failures/redrive/parse.ts';
import { watchEffects } from '../../checks/exactly-once.ts';
import { createStage } from '../../engine/environment.ts';
import { choicesOf } from '../../engine/fault-plan.ts';
import { strikesOn } from '../../engine/process-faults.ts';
import { createQueue } from '../../fakes/cloud-tasks.ts';
import { createLetters, type Letters } from '../../fakes/dead-letter-subscription.ts';
import { createBroker, type Published } from '../../fakes/pubsub.ts';
import { projectId, topics } from '../../toolkit/settings.ts';
import { minute, startMs } from '../basic/plan.ts';
import { subscriptionName } from '../outage/plan.ts';
import { type Service, startWorker, tick, type Worker, wakeUpsTo } from '../outage/service.ts';
import { soleSubscription } from '../serverless/callers.ts';
import { followAdvice } from './advised-operator.ts';
import { watchDatabase } from './database-history.ts';
import {
  idIn,
  isFinished,
  nothingSeen,
  type Outcome,
  type Publication,
  type Seen,
} from './outcome.ts';
import type { Item, Plan, Version } from './plan.ts';
import { operateAtRandom } from './random-operator.ts';
import { type Finding, look, observerOf, readFindings, textOf } from './views.ts';
import { deploy, programOf, publish } from './workers.ts';

export interface World extends Service {
  readonly plan: Plan;
  readonly items: ReadonlyMap<string, Item>;
  readonly streams: readonly string[];
  readonly seen: Seen;
  /** The subscription of the dead-letter topic. */
  readonly letters: Letters;
  readonly deployed: { version: Version };
  published(): Publication[];
}

/** Work that is unfinished this long after the last planned event is stuck. */
const longestMinutes = 60;
/** Long enough for a lease to expire and a late call to arrive. */
const quietMinutes = 2;

/** Forwards a message as Pub/Sub's dead-letter policy does. */
function forward(
  { letters, seen, sinceMs }: World,
  published: Published,
  deliveries: number,
): void {
  const { outgoing, publishTimeMs } = published;
  const names = deadLetterPolicyAttributes;
  const attributes = {
    ...outgoing.attributes,
    [names.subscription]: subscriptionName,
    [names.project]: projectId,
    [names.attempts]: String(deliveries),
    [names.publishTime]: new Date(publishTimeMs).toISOString(),
  };
  letters.add({ ...outgoing, attributes });
  seen.forwarded.push({ id: idIn(outgoing.data), atMs: sinceMs() });
}

function createWorld(plan: Plan, isTold: boolean): World {
  const stage = createStage(plan, isTold);
  const { time, diceOf, tell, isDown, deliveryTrouble: trouble } = stage;
  const workers: Worker[] = [];
  const broker = createBroker({ time, dice: diceOf('broker'), tell, trouble, isDown, onAck() {} });
  const letters = createLetters(time.nowMs, () => topics.orders);
  const publisher: Publisher = {
    publish: async (topic, messages) =>
      basename(topic) === basename(topics.dead)
        ? messages.map(letters.add)
        : broker.publisher.publish(topic, messages),
  };
  const start = (place: number) =>
    startWorker(world, place, (host) => programOf(world, host, place));
  const world: World = {
    ...stage,
    plan,
    workers,
    broker,
    letters,
    items: new Map(plan.items.map((item) => [item.id, item])),
    streams: [...new Set(plan.items.flatMap(({ stream }) => stream ?? []))],
    seen: nothingSeen(),
    deployed: { version: 'first' },
    deadLetterTopic: basename(topics.dead),
    queue: createQueue({ time, dice: diceOf('queue'), trouble, releasers: () => wakeUpsTo(world) }),
    strike: strikesOn(stage, workers, start),
    // Only with a limit does the simulated client open a new stream after a pause, as Google's does.
    pubsubOf: () => ({ broker, publisher, flowControl: 1_000 }),
    published: () =>
      broker.log.map(({ outgoing, publishTimeMs }) => ({
        id: idIn(outgoing.data),
        atMs: publishTimeMs - startMs,
        seq: Number(outgoing.attributes[attribute.sequence] ?? 0),
      })),
  };
  broker.subscribe({
    ...soleSubscription(subscriptionName, plan.setup, plan.items),
    ackDeadlineMs: plan.setup.leaseMs,
    retainsAcked: true,
    onForward: (...call) => forward(world, ...call),
  });
  watchEffects(world, world.seen);
  watchDatabase(world);
  for (const place of plan.skewsMs.keys()) workers.push(start(place));
  return world;
}

const leftIn = ({ plan, seen, broker, all }: World) => ({
  'messages to publish': plan.items.length - seen.accepted.size,
  'messages in the outbox': all<{ readonly state: string }>('ptk-outbox').filter(
    ({ state }) => state === 'pending',
  ).length,
  deliveries: broker.waiting(),
  'stored retries': all('ptk-retries').length,
});

/** A counter that grows with every event that may change a view. */
const eventsIn = ({ attempts, effects, letters, commands }: Seen): number =>
  attempts.length + effects.length + letters.length + commands.length;

/** A bad deployment is repaired, and an operator recovers from it while faults continue. */
export async function simulate(plan: Plan, isTold = false): Promise<Outcome> {
  const world = createWorld(plan, isTold);
  const { time, seen, sinceMs, story, misfortunes } = world;
  const at = (atMs: number, run: () => unknown) => time.at(startMs + atMs, () => void run());
  for (const one of plan.disasters) at(one.atMs, () => world.strike(one));
  for (const one of plan.setup.deployments) at(one.atMs, () => deploy(world, one));
  for (const item of plan.items) at(item.atMs, () => publish(world, item));
  let busyOperators = 0;
  const operate = (work: Promise<unknown>) => {
    busyOperators += 1;
    void work.then(() => (busyOperators -= 1));
  };
  operate(operateAtRandom(world));
  const observer = observerOf(world);
  const choices = choicesOf(plan.seed, 'advised operator');
  const { advisedFromMs } = plan.setup;
  const plannedMs = Math.max(plan.troubledMs, advisedFromMs);
  let findings: readonly Finding[] = [];
  let lookedAtEvents = 0;
  for (let quiet = 0; quiet < quietMinutes && sinceMs() < plannedMs + longestMinutes * minute;) {
    await time.runUntil(time.nowMs() + minute);
    tick(world);
    if (eventsIn(seen) > lookedAtEvents) await look(world, observer);
    lookedAtEvents = eventsIn(seen);
    if (sinceMs() < advisedFromMs || busyOperators > 0) continue;
    findings = await readFindings(world, observer);
    operate(followAdvice(world, observer, findings, choices));
    const isDone =
      findings.length === 0 &&
      plan.items.every((item) => isFinished(seen, item)) &&
      Object.values(leftIn(world)).every((count) => count === 0);
    quiet = isDone && sinceMs() > plannedMs ? quiet + 1 : 0;
  }
  await look(world, observer);
  return {
    ...seen,
    plan,
    story,
    misfortunes,
    published: world.published(),
    findings: findings.map(textOf),
    left: leftIn(world),
  };
}
