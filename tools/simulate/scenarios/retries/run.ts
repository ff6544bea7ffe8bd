import { basename } from 'node:path';
import { attribute, hash } from '../../../../src/shared/core/message.ts';
import { endOfWait } from '../../../../src/shared/core/wait.ts';
import { recordIdOf } from '../../../../src/shared/dedup/run.ts';
import { type Cursor, cursorKeyOf } from '../../../../src/shared/fifo/cursor.ts';
import { effectsCollection, watchEffects } from '../../checks/exactly-once.ts';
import { createStage, type Stage } from '../../engine/environment.ts';
import { type Strike, strikesOn } from '../../engine/process-faults.ts';
import { untilDone } from '../../engine/retry-until-done.ts';
import { createQueue, type Queue } from '../../fakes/cloud-tasks.ts';
import { type Broker, createBroker } from '../../fakes/pubsub.ts';
import { minute, startMs } from '../basic/plan.ts';
import { subscriptionPath, topicPath } from '../teams/names.ts';
import { type App, startApp } from './apps.ts';
import { watchBlocks } from './blocked-streams.ts';
import {
  type Delivery,
  type Letter,
  nothingSeen,
  type Outcome,
  type Run,
  type Seen,
} from './outcome.ts';
import type { Item, Plan } from './plan.ts';
import { backOffsEndMs } from './policy.ts';

/** What the handlers of a run need, whether they get their messages by pull or by push. */
export type Handling = Stage & {
  readonly plan: Plan;
  readonly seen: Seen;
  readonly broker: Broker;
  readonly queue: Queue;
  readonly strike: Strike;
  /** An entry for each step that a handler has taken. */
  readonly stepsDone: Delivery[];
};

export type World = Handling & {
  /** Every app, including those that have ended. */
  readonly apps: readonly App[];
};

/** A run is stuck if no handler was called for this long, and nothing is due later. */
const stuckMs = 45 * minute;
/**
 * Repeats happen only after a lease expires, so a run continues for this many minutes after all
 * work is finished.
 */
const quietMinutes = 3;
/** The processes restart this long before the end of a long wait. */
const wakeMs = minute / 2;
/** A record that is postponed for ever must not keep a run going. */
const mostSleeps = 100;

/** One service whose handlers fail and wait, for up to a month at a time. */
export async function simulate(plan: Plan, isTold = false): Promise<Outcome> {
  const stage = createStage(plan, isTold);
  const { time, diceOf, tell, isDown, deliveryTrouble: trouble } = stage;
  const { subscribers, leaseMs: ackDeadlineMs, hidesAttempts } = plan.setup;
  const seen = nothingSeen();
  const apps: App[] = [];
  const broker = createBroker({ time, dice: diceOf('broker'), tell, trouble, isDown, onAck() {} });
  const queue = createQueue({ time, dice: diceOf('queue'), trouble, releasers: () => [] });
  const strike = strikesOn(stage, apps, (place) => startApp(world, place));
  const world: World = { ...stage, plan, seen, broker, queue, apps, strike, stepsDone: [] };

  watchEffects(world, seen);
  watchBatches(world);
  watchBlocks(world, (name, stream) =>
    untilDone(
      world,
      `operator of ${stream}`,
      () => apps.filter((app) => app.isOpen()),
      ({ toolkit }) => toolkit.streams.resume(name, stream),
    ),
  );
  for (const { name, isOrdered, hasNoPolicy } of subscribers) {
    const names = { name: subscriptionPath(name), topic: topicPath('orders') };
    broker.subscribe({
      ...names,
      isPush: false,
      ackDeadlineMs,
      hidesAttempts,
      isOrdered,
      hasNoPolicy,
      minBackOffMs: plan.setup.minBackOffMs,
      longestGapMs: plan.setup.longestGapMs,
    });
  }
  for (const place of plan.skewsMs.keys()) apps.push(startApp(world, place));
  for (const disaster of plan.disasters) time.at(startMs + disaster.atMs, () => strike(disaster));
  for (const { atMs, place, forMs } of plan.pauses)
    time.at(
      startMs + atMs,
      () => void apps.findLast((app) => app.place === place && app.isOpen())?.pauseFor(forMs),
    );
  for (const item of plan.items) time.at(startMs + item.atMs, () => void publish(world, item));

  await time.runUntil(startMs + plan.troubledMs);
  await runToEnd(world);
  return outcomeOf(world);
}

export function outcomeOf(world: Handling): Outcome {
  const { plan, seen, broker, story, misfortunes } = world;
  const inTopic = (name: string) => broker.log.filter(({ topic }) => basename(topic) === name);
  const textOf = (data: Uint8Array) => Buffer.from(data).toString();
  return {
    ...seen,
    plan,
    story,
    misfortunes,
    left: leftIn(world),
    published: inTopic('orders').map(({ outgoing }) => textOf(outgoing.data)),
    publishedAtMs: new Map(
      inTopic('orders')
        .toReversed()
        .map(({ outgoing, publishTimeMs }) => [textOf(outgoing.data), publishTimeMs - startMs]),
    ),
    letters: inTopic('dead').map(
      ({ outgoing: { data, attributes }, publishTimeMs }): Letter => ({
        id: textOf(data),
        subscription: basename(attributes[attribute.deadSource] ?? ''),
        reason: attributes[attribute.deadReason] ?? '',
        atMs: publishTimeMs - startMs,
      }),
    ),
  };
}

/**
 * Checks, when a batch's effects commit, that its dedup records and stream positions have committed
 * with them.
 */
export function watchBatches({ documents, seen }: Handling): void {
  const isRecorded = ({ subscriber: { name }, id, stream, seq }: Run) =>
    documents.get('ptk-dedup', recordIdOf(name, hash(id)))?.fields.state === 'done' &&
    (stream === undefined ||
      Number(documents.get('ptk-cursors', cursorKeyOf(name, stream))?.fields.last) >= seq);
  let known = 0;
  documents.onCommit(effectsCollection, () => {
    const committed = seen.effects
      .slice(known)
      .filter(({ subscriber, call }) => subscriber.transaction && call.length > 1);
    known = seen.effects.length;
    seen.unrecorded.push(...committed.filter((effect) => !isRecorded(effect)));
  });
}

async function publish(world: World, item: Item): Promise<void> {
  const { id, stream, orderingKey, againAfterMs } = item;
  const send = (publisher: string) =>
    untilDone(
      world,
      publisher,
      () => world.apps.filter((app) => app.isOpen()),
      ({ toolkit, machine }) => {
        world.tell(
          () =>
            `${machine.name}: publishes ${id}${stream ? ` in stream ${stream}` : ''}${orderingKey ? ` with ordering key ${orderingKey}` : ''}`,
        );
        return toolkit.publish('orders', { key: id, text: id, stream, orderingKey });
      },
    );
  await send(`publisher of ${id}`);
  if (againAfterMs !== undefined)
    await world.time.pause(againAfterMs).then(() => send(`second publisher of ${id}`));
  world.seen.accepted.set(id, item);
}

/**
 * When the stored retries and the streams with parked messages are due. A stream without a wait is
 * due at once.
 */
function dueTimesIn({ all, documents }: World): number[] {
  const streams = all<{ readonly consumer: string; readonly stream: string }>('ptk-parked').map(
    ({ consumer, stream }) => {
      const cursor = documents.get('ptk-cursors', cursorKeyOf(consumer, stream));
      const { wait, last } = (cursor?.fields ?? {}) as Partial<Cursor>;
      return cursor && wait && wait.seq - 1 === last
        ? endOfWait(wait, cursor.updatedAt.toMillis())
        : 0;
    },
  );
  const stored = all<{ readonly dueAt: { toMillis(): number } }>('ptk-retries').map(({ dueAt }) =>
    dueAt.toMillis(),
  );
  return [...streams, ...stored].map((atMs) => atMs - startMs);
}

async function runToEnd(world: World): Promise<void> {
  const { plan, seen, time, sinceMs, isTroubled, strike, tell } = world;
  const dice = world.diceOf('long waits');
  let sleeps = 0;
  for (
    let quiet = 0, idleSinceMs = sinceMs();
    quiet < quietMinutes && sinceMs() - Math.max(idleSinceMs, backOffsEndMs(seen.runs)) < stuckMs;
  ) {
    const runs = seen.runs.length;
    await time.runUntil(time.nowMs() + minute);
    const { 'stored retries': stored, 'parked messages': parked, ...active } = leftIn(world);
    const isIdle = seen.runs.length === runs && Object.values(active).every((count) => count === 0);
    quiet = isIdle ? quiet + 1 : 0;
    const waitsUntilMs = seen.runs.flatMap(({ untilMs = 0 }) =>
      untilMs > sinceMs() ? [untilMs] : [],
    );
    if (seen.runs.length > runs || waitsUntilMs.length > 0) idleSinceMs = sinceMs();
    if (stored + parked === 0) continue;
    const restMs = Math.min(...waitsUntilMs, ...dueTimesIn(world)) - sinceMs();
    if (quiet >= 2 && !isTroubled() && restMs > plan.setup.awakeMs && Number.isFinite(restMs)) {
      tell(() => `nothing is due for ${restMs} ms`);
      const forMs = restMs - wakeMs;
      for (const place of plan.skewsMs.keys()) strike({ kind: 'restart', place, forMs });
      await time.runUntil(time.nowMs() + forMs);
      if (dice.isBelow(0.4)) world.resumeTrouble(2 * wakeMs);
      if (++sleeps < mostSleeps || waitsUntilMs.length > 0) idleSinceMs = sinceMs();
    }
    quiet = Math.min(quiet, quietMinutes - 1);
  }
}

export const leftIn = ({ plan, seen, broker, all }: Handling) => ({
  'messages to publish': plan.items.length - seen.accepted.size,
  'messages in the outbox': all<{ readonly state: string }>('ptk-outbox').filter(
    ({ state }) => state === 'pending',
  ).length,
  'groups in counters': all<{ readonly carried?: unknown }>('ptk-streams').filter(
    ({ carried }) => carried,
  ).length,
  deliveries: broker.waiting(),
  'handlers at work': seen.runs.filter(({ end, machine }) => !end && machine.isAlive()).length,
  'parked messages': all('ptk-parked').length,
  'stored retries': all('ptk-retries').length,
});
