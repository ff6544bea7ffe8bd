import { readMessage } from '../../../../src/operator/diagnosis/read-message.ts';
import { readProblems, thorough } from '../../../../src/operator/diagnosis/read-problems.ts';
import { diagnoseStream } from '../../../../src/operator/diagnosis/read-stream.ts';
import type { Sources } from '../../../../src/operator/diagnosis/sources.ts';
import { firestoreStore } from '../../../../src/shared/backends/firestore/store.ts';
import type { Diagnosis } from '../../../../src/shared/core/diagnosis.ts';
import { attribute } from '../../../../src/shared/core/message.ts';
import type { Dice } from '../../engine/random.ts';
import { documentsClient } from '../../fakes/firestore.ts';
import { gapTimeoutMs } from '../../toolkit/settings.ts';
import { minute } from '../basic/plan.ts';
import type { Look, Run, Unblocking } from './outcome.ts';
import type { Subscriber } from './plan.ts';
import { topicOfStream } from './plan.ts';
import type { World } from './run.ts';

/**
 * At random moments an operator diagnoses a stream or a message, and some time later may do what
 * the diagnosis offered.
 */
export async function startOnCall(world: World): Promise<never> {
  const { plan, time, documents, redis } = world;
  const dice = world.diceOf('operator on call');
  // These reads are instant and never fail, so that a diagnosis and the true state are from the
  // same moment.
  const client = documentsClient(documents, {
    call: async (_, apply) => apply(),
    here: (run) => run(),
    pause: time.pause,
  });
  const sources: Sources = {
    store: firestoreStore(client, time),
    clock: time,
    redis: { records: redis.records, duplicatesIn: async () => [] },
    consumers: [...new Set(plan.setup.subscribers.map(({ consumer }) => consumer))],
    limitsOf: () => ({ gapTimeoutMs }),
  };
  for (;;) {
    await time.pause(dice.below(world.isTroubled() ? minute / 6 : minute / 2));
    const looks = await (dice.isBelow(0.4)
      ? lookAtStream
      : dice.isBelow(0.3)
        ? lookAtMessage
        : lookAtProblems)(world, sources, dice);
    world.seen.looks.push(...looks);
    for (const look of looks)
      world.tell(
        () =>
          `the diagnosis of ${look.id ?? look.stream} in ${look.subscriber.name}: ${look.diagnosis.summary}`,
      );
    for (const look of looks) void follow(world, look, dice).catch(() => {});
  }
}

type Looking = (world: World, sources: Sources, dice: Dice) => Promise<Look[]>;

const anyOf = <T>(all: readonly T[], dice: Dice): T | undefined => all[dice.below(all.length)];

function lookOf(
  { seen, sinceMs, openApps }: World,
  subscriber: Subscriber,
  about: Pick<Look, 'stream' | 'id' | 'key'>,
  diagnosis: Diagnosis,
): Look {
  const runs = seen.runs.filter(
    (run) =>
      run.subscriber === subscriber &&
      (about.id ? run.id === about.id : run.stream === about.stream),
  );
  const isClosing = ({ machine }: Run) =>
    machine.isAlive() && !openApps(subscriber.service).some((app) => app.machine === machine);
  const withState = runs.map((run) => ({
    ...run,
    isStopped: run.signal.aborted || (!run.end && isClosing(run)),
  }));
  return { ...about, subscriber, diagnosis, atMs: sinceMs(), runs: withState };
}

const lookAtStream: Looking = async (world, sources, dice) => {
  const { stream, topic } = anyOf([...world.items.values()], dice) ?? {};
  const subscriber = anyOf(subscribersOf(world, topic), dice);
  if (stream === undefined || !subscriber) return [];
  return [
    lookOf(
      world,
      subscriber,
      { stream },
      await diagnoseStream(sources, subscriber.consumer, stream),
    ),
  ];
};

const subscribersOf = ({ plan }: World, topic: string | undefined) =>
  plan.setup.subscribers.filter((one) => one.topic === topic);

const lookAtMessage: Looking = async (world, sources, dice) => {
  const { outgoing } = anyOf(world.broker.log, dice) ?? {};
  const item = outgoing && world.items.get(Buffer.from(outgoing.data).toString());
  if (!outgoing || !item) return [];
  const key = outgoing.attributes[attribute.key] ?? '';
  const { lives } = await readMessage(sources, key);
  return subscribersOf(world, item.topic).flatMap((subscriber) => {
    const life = lives.find(({ consumer }) => consumer === subscriber.consumer);
    return life
      ? [lookOf(world, subscriber, { id: item.id, key, stream: item.stream }, life.diagnosis)]
      : [];
  });
};

const lookAtProblems: Looking = async (world, sources) =>
  (await readProblems(sources, thorough)).groups.flatMap(({ problems }) =>
    problems.flatMap(({ consumer, stream, key, diagnosis }) => {
      const { outgoing } =
        world.broker.log.find((one) => one.outgoing.attributes[attribute.key] === key) ?? {};
      const item =
        stream === undefined && outgoing
          ? world.items.get(Buffer.from(outgoing.data).toString())
          : undefined;
      const subscriber = world.plan.setup.subscribers.find(
        (one) =>
          one.consumer === consumer &&
          (item?.topic ?? topicOfStream(world.plan, stream)) === one.topic,
      );
      return subscriber
        ? [lookOf(world, subscriber, item ? { id: item.id, key } : { stream }, diagnosis)]
        : [];
    }),
  );

async function retryNow(
  world: World,
  { subscriber, id, key = '', diagnosis }: Look,
  dice: Dice,
): Promise<void> {
  await world.time.pause(dice.below(1_000));
  world.tell(() => `the operator on call retries ${id} in ${subscriber.name} now`);
  const result = await anyOf(world.openApps(subscriber.service), dice)?.toolkit.retryNow(
    subscriber.name,
    key,
    {
      attempts: diagnosis.attempts,
    },
  );
  if (result?.outcome === 'requested') world.seen.retriesNow.push(`${id} in ${subscriber.name}`);
}

/**
 * A lost message is always skipped; other advice is followed now and then. The advice may be out of
 * date by then.
 */
async function follow(world: World, look: Look, dice: Dice): Promise<void> {
  const { subscriber, stream, diagnosis } = look;
  if (stream === undefined && diagnosis.action === 'retry' && !diagnosis.deadLetter)
    return retryNow(world, look, dice);
  const { state, sequence: seq, deadLetter } = diagnosis;
  const action = anyOf([diagnosis.action, ...diagnosis.otherActions], dice);
  if (
    stream === undefined ||
    seq === undefined ||
    deadLetter ||
    (state !== 'missing' && !dice.isBelow(0.2))
  )
    return;
  if (action !== 'retry' && action !== 'skip') return;
  // Late and filtered subscriptions must pass the sequence numbers that they cannot receive,
  // without an operator. A skip would hide a failure to do so.
  if (state === 'missing' && (subscriber.late || subscriber.region)) return;
  await world.time.pause(dice.below(10_000));
  const app = anyOf(world.openApps(subscriber.service), dice);
  if (!app) return;
  const { streams } = app.toolkit;
  const { name, consumer } = subscriber;
  const command: Unblocking = {
    kind: action === 'retry' ? 'resume' : 'skip',
    consumer,
    stream,
    seq,
    atMs: world.sinceMs(),
  };
  world.seen.unblockings.push(command);
  world.tell(
    () =>
      `the operator on call follows the advice: ${action} number ${seq} of ${stream} in ${name}`,
  );
  const outcome = await (action === 'retry'
    ? streams.resume(name, stream)
    : streams.skip(name, stream, seq));
  command.answer = outcome.kind;
  command.answeredAtMs = world.sinceMs();
}
