import type { Firestore, Transaction } from '@google-cloud/firestore';
import type { Toolkit } from '../../../../src/connect/api.ts';
import type { Delivered } from '../../../../src/runtime/context/message.ts';
import {
  attribute,
  fullTopicName,
  type OutgoingMessage,
} from '../../../../src/shared/core/message.ts';
import type { Log, Publisher } from '../../../../src/shared/core/ports.ts';
import { pause } from '../../../../src/shared/core/time.ts';
import { effectsCollection } from '../../checks/exactly-once.ts';
import { type Machine, unavailable } from '../../engine/machine.ts';
import { handlerStops, type Placed } from '../../engine/process-faults.ts';
import { untilStarted } from '../../fakes/platform.ts';
import { connectOn, extensionOptionOf } from '../../toolkit/connect.ts';
import { hostOf } from '../../toolkit/ports.ts';
import { gapTimeoutMs, projectId } from '../../toolkit/settings.ts';
import { subscriptionPath, topicPath } from '../teams/names.ts';
import { bodyOf, type Database } from './databases.ts';
import { retentionDays, type ServiceName, type Setup, type Subscriber } from './plan.ts';
import type { World } from './run.ts';

/** A worker of one service. */
export type App = Placed & {
  readonly service: ServiceName;
  readonly toolkit: Toolkit;
  readonly firestore: Firestore;
};

/** @returns false if the subscription exists */
export function createSubscription(world: World, { name, topic }: Subscriber): boolean {
  const { broker, created, items, plan, tell } = world;
  if (created.has(name)) return false;
  created.add(name);
  tell(() => `the subscription ${name} is created`);
  broker.subscribe({
    name: subscriptionPath(name),
    topic: topicPath(topic),
    isPush: false,
    ackDeadlineMs: plan.setup.leaseMs,
    hidesAttempts: plan.seed % 2 === 0,
    lateMsOf: (message) => items.get(bodyOf(message) ?? '')?.lateMs ?? 0,
  });
  return true;
}

function asStored({ unsourcedUpTo }: Setup, message: OutgoingMessage): OutgoingMessage {
  const { [attribute.source]: _, ...attributes } = message.attributes;
  const hasNoSource = Number(attributes[attribute.sequence]) <= unsourcedUpTo;
  return hasNoSource ? { ...message, attributes } : message;
}

/** Rejects the messages that must stay in the outbox, and records the others. */
const publisherOf = (world: World, service: ServiceName, machine: Machine): Publisher => ({
  async publish(topic, messages) {
    const { broker, items, seen, sinceMs, tell } = world;
    if (messages.some((one) => sinceMs() < (items.get(bodyOf(one) ?? '')?.unpublishedUntilMs ?? 0)))
      throw new machine.library.ToolkitError('SERVICE_UNAVAILABLE', 'no answer');
    const from = broker.log.length;
    const call = machine.badCalls.find(
      ({ what, arrivesAtMs }) => what === 'a call of publish' && arrivesAtMs === world.time.nowMs(),
    );
    const sentAtMs = sinceMs() - (call ? call.arrivesAtMs - call.atMs : 0);
    const published = broker.publisher.publish(
      fullTopicName(topic, projectId),
      messages.map((message) => asStored(world.plan.setup, message)),
    );
    for (const { outgoing, takenBy } of broker.log.slice(from)) {
      const { attributes } = outgoing;
      const isTombstone = attribute.tombstone in attributes;
      const id = isTombstone ? 'a tombstone' : bodyOf(outgoing);
      tell(() => `${machine.name} publishes ${id}: ${attributes[attribute.source] ?? 'no source'}`);
      const numberings = seen.numberings.filter(
        ({ item, stream, epoch, seq }) =>
          item.service === service &&
          (isTombstone || item.id === id) &&
          `${stream} ${epoch} ${seq}` ===
            `${attributes[attribute.stream]} ${attributes[attribute.epoch]} ${attributes[attribute.sequence]}`,
      );
      numberings.at(-1)?.publications.push({ atMs: sinceMs(), sentAtMs, isTombstone, takenBy });
    }
    return published;
  },
});

/** A restore breaks the connections to a database, so a call from before it is not applied. */
const connectedTo = (database: Database, machine: Machine): Machine => ({
  ...machine,
  call(what, apply, failure) {
    const { restores } = database;
    const applyUnlessRestored = () => {
      if (restores !== database.restores) throw unavailable();
      return apply();
    };
    return machine.call(what, applyUnlessRestored, failure);
  },
});

type Given = { readonly signal: AbortSignal; readonly transaction?: Transaction };

/** Handles one message or a batch. It takes time, may fail, and its process may be stopped. */
function handlerOf(world: World, app: App, subscriber: Subscriber) {
  const { plan, seen, items, failures, uncommitted, sinceMs, isTroubled, tell } = world;
  const { machine, firestore } = app;
  const dice = world.diceOf(`handler of ${subscriber.name} in ${machine.name}`);
  const strikes = (what: string, chance: number) => isTroubled() && dice.strikes(what, chance);
  const mayStop = handlerStops(world, app, dice);
  const isFailing = (id: string) => {
    const { failures: planned = 0, failsUntilMs = 0 } = items.get(id) ?? {};
    const failed = failures.get(id) ?? 0;
    if (failed < planned) failures.set(id, failed + 1);
    return failed < planned || sinceMs() < failsUntilMs;
  };
  return async (delivered: Delivered | Delivered[], { signal, transaction }: Given) => {
    const effects = [delivered].flat().map((message) => ({
      id: message.text(),
      subscriber,
      epoch: Number(message.attributes[attribute.epoch]),
      seq: Number(message.attributes[attribute.sequence]),
      machine,
      beganAtMs: sinceMs(),
    }));
    const ids = effects.map(({ id }) => id);
    const say = (what: string) => tell(() => `${machine.name}: ${subscriber.name} ${what} ${ids}`);
    say('begins');
    const longestMs = strikes('slow handler', plan.handler.slow) ? plan.handler.slowMs : 1_500;
    await pause(machine.system.clock, dice.below(longestMs));
    if (ids.some(isFailing) || strikes('handler fails', plan.handler.fails)) {
      say('fails on');
      throw new Error('the handler failed');
    }
    await mayStop('before its effect');
    signal.throwIfAborted();
    if (transaction)
      transaction.set(firestore.doc(`${effectsCollection}/${uncommitted.push(effects) - 1}`), {});
    else {
      say('has handled');
      seen.effects.push(...effects.map((effect) => ({ ...effect, atMs: sinceMs() })));
    }
    await mayStop('after its effect');
  };
}

async function subscribe(world: World, app: App, subscriber: Subscriber): Promise<void> {
  if (!app.isOpen()) return;
  const { name, topic, transaction, isBatched } = subscriber;
  const { leaseMs, storeTimeoutMs } = world.plan.setup;
  const handle = handlerOf(world, app, subscriber);
  const options = {
    topic,
    consumer: name,
    transaction,
    dedup: { leaseMs, storeTimeoutMs },
    fifo: { leaseMs, storeTimeoutMs, gapTimeoutMs },
    ...extensionOptionOf(app.machine),
  };
  const path = subscriptionPath(name);
  const batch = { size: 3, waitMs: 300 };
  await (!isBatched
    ? app.toolkit.subscribe(path, handle, options)
    : transaction
      ? app.toolkit.subscribe(path, handle, { ...options, batch, transaction })
      : app.toolkit.subscribe(path, handle, { ...options, batch, transaction }));
  if (!world.seen.subscribedAtMs.has(name)) world.seen.subscribedAtMs.set(name, world.sinceMs());
}

export function startApp(world: World, place: number, mayBeOld = true): App {
  const { plan, seen, apps, broker, queue, redis, sinceMs, tell } = world;
  const { places, subscribers, idle, maxAttempts } = plan.setup;
  const service = places[place] ?? 'billing';
  const name = `${service}-${'ABCD'[place]}${apps.filter((app) => app.place === place).length + 1}`;
  const skewMs = plan.skewsMs[place] ?? 0;
  const machine = world.startMachine(name, skewMs, mayBeOld);
  seen.machines.push(machine);
  tell(() => `${name} starts${skewMs ? `, its clock ${skewMs} ms ahead` : ''}`);

  const noted = ({ stream, reason }: { stream?: unknown; reason?: unknown }, text: string) =>
    tell(() => `${name}: ${text}${stream ? ` in ${stream}` : ''}${reason ? ` (${reason})` : ''}`);
  const log: Log = { debug() {}, info: noted, warn: noted, error: noted };
  const database = world.databases[service];
  const host = hostOf(
    connectedTo(database, machine),
    {
      documents: database.documents,
      redis,
      broker,
      queue,
      publisher: publisherOf(world, service, machine),
      createSubscription(path) {
        const subscriber = subscribers.find((one) => subscriptionPath(one.name) === path);
        if (!subscriber || !createSubscription(world, subscriber))
          throw Object.assign(new Error(`6 ALREADY_EXISTS: ${path}`), { code: 6 });
      },
    },
    log,
  );
  const toolkit = connectOn(
    host,
    {
      queues: [`projects/${projectId}/locations/europe-west1/queues/${service}`],
      release: { service },
      relay: true,
      limitsOf: () => ({ fifo: { maxAttempts } }),
      create: subscribers.some(({ late }) => late && late.aheadMs === undefined),
      ...(idle?.expiring.includes(service) && { streamRetentionDays: retentionDays }),
    },
    {},
  );

  let isClosing = false;
  const app: App = {
    machine,
    place,
    service,
    toolkit,
    firestore: host.firestore,
    isOpen: () => machine.isAlive() && !isClosing,
    async shutDown() {
      isClosing = true;
      // A frozen process gets its signal when it thaws.
      await pause(machine.system.clock, 0);
      tell(() => `${name} closes`);
      await toolkit.close();
      machine.kill();
    },
  };
  for (const subscriber of service === 'billing' ? subscribers : [])
    void pause(machine.system.clock, Math.max((subscriber.late?.atMs ?? 0) - sinceMs(), 0)).then(
      () => untilStarted(host, 'subscribe', () => subscribe(world, app, subscriber)),
    );
  return app;
}
