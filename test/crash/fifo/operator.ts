import type { Firestore } from '@google-cloud/firestore';
import type { PubSub } from '@google-cloud/pubsub';
import { seededRandom } from '../../../src/emulator/core/faults.ts';
import { textOf } from '../../../src/shared/core/errors.ts';
import { forwarded } from '../../../src/shared/core/forwarded-messages.ts';
import { keyOrIdOf, type Message } from '../../../src/shared/core/message.ts';
import type { DeadLetters, RecordStore } from '../../../src/shared/core/ports.ts';
import { isWrite } from '../../../src/shared/core/records.ts';
import {
  type CommandOutcome,
  createFifoCommands,
  type FifoCommands,
} from '../../../src/shared/fifo/commands.ts';
import type { Cursor } from '../../../src/shared/fifo/cursor.ts';
import type { FifoStore } from '../../../src/shared/fifo/store.ts';
import { firestoreFifoStore } from '../../../src/shared/firestore/fifo.ts';
import { pubsubPublisher } from '../../../src/shared/google/pubsub.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { unprotectedCommands } from './controls.ts';
import {
  attributesOf,
  consumerOf,
  type Line,
  type Operated,
  type OperatorPlan,
  operatedLast,
  operatedPart,
  type Task,
} from './plan.ts';
import type { Subscriber } from './subscribing.ts';
import type { ProcessTime } from './time.ts';

export type OperatorParts = {
  readonly db: Firestore;
  readonly pubsub: PubSub;
  readonly deadLetters: DeadLetters;
  readonly time: ProcessTime;
  /** Without it, what a command has made possible is delivered again. */
  readonly sweep?: Subscriber['sweep'] | undefined;
  readonly say: (line: Line) => void;
};

type Choice = Pick<Operated, 'verb' | 'seq' | 'force'>;

export type Operator = {
  commandsFor(task: Task): FifoCommands;
  /**
   * Gives a command and reports its answer. `meanwhile` runs after the command has stored its dead
   * letter, before it moves the cursor.
   */
  give(task: Task, choice: Choice, meanwhile?: () => Promise<void>): Promise<Operated['kind']>;
};

/** @param beforeStep runs before each call that a command makes */
export function createOperator(
  parts: OperatorParts,
  beforeStep: () => Promise<unknown> = async () => {},
): Operator {
  const { pubsub, time, sweep, say } = parts;
  const { system } = time;
  const publisher = time.tracked(pubsubPublisher(pubsub));
  /** As the command line does it. */
  const bring = async (message: Message): Promise<void> => {
    const [{ topic }] = await time.track(pubsub.subscription(message.subscription).getMetadata());
    await publisher.publish(topic ?? '', [forwarded(message, keyOrIdOf(message))]);
  };
  const commandsFor = (
    task: Task,
    revs: number[] = [],
    meanwhile?: () => Promise<void>,
  ): FifoCommands => {
    const slow = slowed(
      noted(time.tracked(firestoreFifoStore(parts.db, system.clock)), revs),
      beforeStep,
    );
    const ports = unprotectedCommands(
      { store: slow, deadLetters: slowed(parts.deadLetters, beforeStep) },
      task.without,
    );
    const deadLetters: DeadLetters = {
      async publish(...args) {
        await ports.deadLetters.publish(...args);
        await meanwhile?.();
      },
    };
    const consumer = consumerOf(task);
    const wake = sweep ? { sweep: (stream: string) => sweep(consumer, stream) } : { bring };
    return createFifoCommands({ ...ports, deadLetters, ...wake, consumer, system, log: silentLog });
  };
  const give: Operator['give'] = async (task, { verb, seq, force }, meanwhile) => {
    const { cell } = task;
    const revs: number[] = [];
    const commands = commandsFor(task, revs, meanwhile);
    const calls: Record<Operated['verb'], () => Promise<CommandOutcome>> = {
      skip: () => commands.skip(cell, seq, { force }),
      resume: () => commands.resume(cell, { force }),
      reset: () => commands.reset(cell, { to: seq, force }),
      replay: () => commands.replay(cell, seq, { force }),
    };
    const answer = await calls[verb]().then(
      (outcome) => ({
        kind: outcome.kind,
        reason: outcome.kind === 'refused' ? outcome.reason : '',
      }),
      (error: unknown) => ({ kind: 'failed' as const, reason: textOf(error) }),
    );
    say({ said: 'operated', cell, verb, seq, force, ...answer, revs });
    return answer.kind;
  };
  return { commandsFor, give };
}

/**
 * Gives its commands at random ticks; then it lets go on whatever stands still and is told to,
 * until it is killed.
 */
export async function operate(plan: OperatorPlan, parts: OperatorParts): Promise<never> {
  const { db, time, say } = parts;
  const publisher = time.tracked(pubsubPublisher(parts.pubsub));
  const stepRandom = seededRandom(plan.seed);
  // An extra read before half of the steps gives other processes more chances to get in between.
  const beforeStep = async () => stepRandom() < 0.5 && time.track(db.doc('delays/none').get());
  const { commandsFor, give } = createOperator(
    { ...parts, sweep: plan.wakes === 'sweep' ? parts.sweep : undefined },
    beforeStep,
  );

  const operated = async (task: Task, index: number) => {
    const random = seededRandom(plan.seed + 1 + index);
    for (let count = 0; count < plan.commands; count++) {
      for (let ticks = Math.floor((random() * plan.ticks) / plan.commands); ticks >= 0; ticks--)
        await time.nextTick();
      const { last, state } = await commandsFor(task).status(task.cell);
      // At the end none goes back any more, so that what is passed over then stays so.
      const choice = chosen(last, state === 'blocked', count < plan.commands / 2, random);
      const { verb, seq } = choice;
      await give(task, choice);
      // Also after a refusal, which may have taken effect.
      if (verb !== 'replay' && verb !== 'reset') continue;
      const seqs = Array.from(
        { length: operatedLast - seq + 1 },
        (_, offset) => seq + offset,
      ).filter((each) => each > 0);
      const copies = seqs.map((each) => ({
        data: Buffer.from(String(each)),
        attributes: attributesOf(task, operatedPart(each)),
      }));
      await publisher.publish(plan.topic, copies);
    }
  };
  await Promise.all(plan.tasks.map(operated));
  say({ said: 'operated all' });
  const [any] = plan.tasks;
  for (;;) {
    await time.nextTick();
    const told = any ? await commandsFor(any).blocked() : [];
    const stopped = plan.tasks.filter(({ cell }) =>
      told.some(({ stream, blocked }) => stream === cell && blocked),
    );
    await Promise.all(stopped.map((task) => give(task, { verb: 'resume', seq: 0, force: false })));
  }
}

/** A command as an operator may give it, who has looked where the stream stands. */
function chosen(
  last: number,
  isBlocked: boolean,
  mayGoBack: boolean,
  random: () => number,
): Choice {
  const force = random() < 0.4;
  if (last >= operatedLast) return { verb: 'resume', seq: 0, force };
  const dice = random();
  const near = (from: number, to: number) =>
    Math.min(Math.max(last + from + Math.floor(random() * (to - from + 1)), 0), operatedLast - 1);
  if (dice < (isBlocked ? 0.5 : 0.1)) return { verb: 'resume', seq: 0, force };
  if (dice < 0.7) return { verb: 'skip', seq: last + 1, force };
  if (!mayGoBack) return { verb: 'reset', seq: near(2, 5), force };
  if (dice < 0.85) return { verb: 'reset', seq: near(-4, 4), force };
  return { verb: 'replay', seq: near(-5, 0) + 1, force };
}

/** Notes which revisions of a cursor were written, or may have been. */
function noted(store: FifoStore, revs: number[]): FifoStore {
  const noting = (cursors: RecordStore<Cursor>): RecordStore<Cursor> => ({
    get: cursors.get,
    async put(key, record, expected, keepMs) {
      const note = () => void (revs.at(-1) === record.rev || revs.push(record.rev));
      try {
        const result = await cursors.put(key, record, expected, keepMs);
        // The client retries a write whose response is lost, and by then a later revision may hide
        // that the first try was applied.
        const stored = 'version' in result ? record : result.conflict?.record;
        if (stored && (isWrite(record, stored) || stored.rev > record.rev)) note();
        return result;
      } catch (error) {
        note();
        throw error;
      }
    },
  });
  return { ...store, ...noting(store), beside: (change) => noting(store.beside(change)) };
}

function slowed<Port extends object>(port: Port, beforeStep: () => Promise<unknown>): Port {
  return new Proxy(port, {
    get(target, property, receiver) {
      const call: unknown = Reflect.get(target, property, receiver);
      if (typeof call !== 'function' || property === 'due') return call;
      if (property === 'beside')
        return (...args: unknown[]) => slowed(Reflect.apply(call, target, args), beforeStep);
      return async (...args: unknown[]) => {
        await beforeStep();
        return await Reflect.apply(call, target, args);
      };
    },
  });
}
