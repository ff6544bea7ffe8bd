import type { Firestore, Transaction } from '@google-cloud/firestore';
import type { Delivered, Outgoing } from '../src/connect/connect.ts';
import type { Context } from '../src/shared/core/delivery.ts';
import { attribute } from '../src/shared/core/message.ts';
import type { DeadLetters, Log } from '../src/shared/core/ports.ts';
import { createPublisher } from '../src/shared/core/publishing.ts';
import { keptDeadLetters } from '../src/testing/doubles.ts';
import { createBroker } from './broker.ts';
import { createDice, type Dice } from './chance.ts';
import { createDocuments } from './documents.ts';
import { createMachine, type Machine } from './machine.ts';
import { type Act, type Disaster, type Plan, places, type Sent, startMs } from './plan.ts';
import { type Program, startProgram } from './process.ts';
import { createRedis } from './redis.ts';
import { createQueue } from './tasks.ts';
import { virtualTime } from './time.ts';

/** One effect of the handler, where it does not commit with the record of its message. */
export type Effect = {
  readonly key: string;
  readonly stream: string | undefined;
  readonly seq: number;
  /** When the handler began. */
  readonly beganAtMs: number;
  readonly atMs: number;
  readonly machine: Machine;
};

/** What a run of the handler writes in a transaction. */
export type Bill = { readonly key: string; readonly stream?: string; readonly seq: number };

/** A handler that was to stop, by its signal. */
export type Stopped = Omit<Effect, 'seq' | 'stream'>;

/** What an operator was told. */
export type Told = Act & { readonly answer: string; readonly toldAtMs: number };

/** What is left of a run once nothing was wrong any more, and everything had time to end. Instants are counted from its beginning. */
export type Outcome = {
  readonly plan: Plan;
  readonly effects: readonly Effect[];
  readonly stopped: readonly Stopped[];
  /** How often a handler began, by key. */
  readonly runs: ReadonlyMap<string, number>;
  /** Messages and numbers that were given up, with how often their handler had begun, or may have died before it did. */
  readonly givenUp: readonly { readonly name: string; readonly runs: number }[];
  /** What the handler has written, where it writes in transactions: bills by key, and the numbers of each stream in their order. */
  readonly bills: ReadonlyMap<string, readonly Bill[]>;
  readonly books: ReadonlyMap<string, readonly number[]>;
  /** By key, those whose publisher was told that they are published. */
  readonly accepted: ReadonlyMap<string, Sent>;
  readonly told: readonly Told[];
  readonly deadLetters: readonly { readonly key: string; readonly reason: string }[];
  /** Acked as handled while no effect of them was there. */
  readonly ackedUndone: readonly string[];
  readonly acks: number;
  /** Keys whose handler began after their message was acked as handled. */
  readonly begunAgain: readonly string[];
  /** Numbers that were given, by stream. */
  readonly numbers: ReadonlyMap<string, readonly number[]>;
  readonly left: Readonly<Record<string, number>>;
  readonly failovers: readonly number[];
  readonly misfortunes: readonly string[];
  readonly counts: { readonly kills: number; readonly faults: number };
  readonly story: readonly string[];
};

const minute = 60_000;
/** What is not over by then stands still. */
const longestMs = 300 * minute;
const calm = { refused: 0, lost: 0, late: 0, slow: 0, frozen: 0 };
const calmBroker = { duplicate: 0, detour: 0, lostAck: 0 };
/** Where a failover of Redis goes back to. */
const forgottenMs = 1_000;
const silent = { debug() {}, info() {}, warn() {}, error() {} };

/** The toolkit's own code in as many processes as production has, on one virtual clock, through a plan of disasters. */
export async function simulate(plan: Plan, isTold = false): Promise<Outcome> {
  const time = virtualTime(startMs);
  const sinceMs = () => time.nowMs() - startMs;
  const isTroubled = () => sinceMs() < plan.troubledMs;
  const struck: string[] = [];
  const misfortunes = { spared: new Set(plan.spared), struck };
  const diceOf = (name: string): Dice => createDice(plan.seed, name, misfortunes);
  const story: string[] = [];
  const tell = (text: () => string) => {
    if (isTold) story.push(`${(sinceMs() / 1_000).toFixed(3).padStart(9)} s  ${text()}`);
  };
  const effects: Effect[] = [];
  const stopped: Stopped[] = [];
  const runs = new Map<string, number>();
  const givenUp: { name: string; runs: number }[] = [];
  const giveUp = (name: string, fromMs: number): void => {
    const stops = machines.reduce((count, machine) => count + machine.stops.filter((stopMs) => stopMs >= startMs + fromMs).length, 0);
    // A lease may also end with the store's outage, for a run that goes on.
    const outages = plan.disasters.filter(
      ({ kind, atMs, forMs }) => kind === 'outage' && atMs + forMs >= fromMs && forMs >= (plan.setup.leaseMs * 2) / 3,
    ).length;
    if (!givenUp.some((one) => one.name === name)) givenUp.push({ name, runs: (runs.get(name) ?? 0) + stops + outages });
  };
  const accepted = new Map<string, Sent>();
  const told: Told[] = [];
  const failovers: number[] = [];
  const ackedUndone: string[] = [];
  const acked = new Set<string>();
  const begunAgain: string[] = [];
  const letters = keptDeadLetters();
  const deadLetters: DeadLetters = {
    async publish(message, verdict) {
      const key = message.attributes[attribute.key] ?? '';
      if (verdict.reason === 'attempts') giveUp(key, plan.messages.find((sent) => sent.key === key)?.atMs ?? 0);
      await letters.publish(message, verdict);
    },
  };
  let kills = 0;
  let acks = 0;
  let downUntilMs = 0;

  const documents = createDocuments(time.nowMs);
  const redis = createRedis(time.nowMs);
  const billsOf = () =>
    Map.groupBy(
      [...(documents.collections.get('bills')?.values() ?? [])].map(({ fields }) => fields as Bill),
      (bill) => bill.key,
    );
  const isDone = (key: string) => effects.some((effect) => effect.key === key) || billsOf().has(key);
  const broker = createBroker({
    ...{ time, dice: diceOf('broker'), tell },
    trouble: () => (isTroubled() ? plan.broker : calmBroker),
    onEnd(subscription, message, verdict) {
      const key = message.attributes[attribute.key] ?? '';
      if (verdict.kind === 'deadLetter') return void deadLetters.publish(message, verdict);
      if (subscription !== 'billing' || (verdict.reason !== 'processed' && verdict.reason !== 'duplicate')) return;
      acks += 1;
      acked.add(key);
      if (!isDone(key)) ackedUndone.push(key);
    },
  });
  const programs: Program[] = [];
  const machines: Machine[] = [];
  const queue = createQueue({
    ...{ time, dice: diceOf('queue'), releasers: () => programs.map(({ releaser }) => releaser) },
    doubled: () => (isTroubled() ? plan.broker.duplicate : 0),
  });
  const services = { documents, redis, publisher: broker.publisher, scheduler: queue.scheduler, deadLetters };

  const boot = (place: number, life: number): void => {
    const name = `${'ABC'[place]}${life}`;
    const dice = diceOf(name);
    const skewMs = plan.skewsMs[place] ?? 0;
    const machine = createMachine({
      name,
      time,
      dice,
      skewMs,
      trouble: () => (isTroubled() ? plan.calls : calm),
      isDown: () => time.nowMs() < downUntilMs,
      tell,
    });
    machines.push(machine);
    const { clock } = machine.system;
    const pause = (ms: number) => new Promise<void>((resolve) => void clock.after(ms, resolve));

    const mayStop = async (when: string) => {
      const { killed, frozen } = plan.handler;
      if (!isTroubled()) return;
      if (dice.strikes(`killed ${when}`, killed / 2)) strike({ kind: 'kill', atMs: 0, place, forMs: dice.below(90_000) });
      else if (dice.strikes(`frozen ${when}`, frozen / 2)) strike({ kind: 'freeze', atMs: 0, place, forMs: dice.below(150_000) });
      // Nothing goes on at once in a process that is stopped.
      await pause(0);
    };
    const handle = async (message: Delivered, context: Context & { readonly transaction?: Transaction }, db: Firestore) => {
      const beganAtMs = sinceMs();
      const { transaction, signal } = context;
      const { [attribute.key]: key = '', [attribute.stream]: stream, [attribute.sequence]: seq = '0' } = message.attributes;
      if (acked.has(key)) begunAgain.push(key);
      for (const name of stream === undefined ? [key] : [key, `${stream} ${seq}`]) runs.set(name, (runs.get(name) ?? 0) + 1);
      await pause(dice.below(isTroubled() && dice.strikes('slow handler', plan.handler.slow) ? 200_000 : 2_000));
      if (isTroubled() && dice.strikes('handler fails', plan.handler.fails)) throw new Error('the handler failed');
      await mayStop('before its effect');
      if (signal.aborted) stopped.push({ key, beganAtMs, atMs: sinceMs(), machine });
      signal.throwIfAborted();
      const bill = { key, seq: Number(seq), ...(stream !== undefined && { stream }) };
      if (transaction) await writeWithin(transaction, db, machine.system.randomId(), bill, plan.setup.reads);
      else effects.push({ key, stream, seq: Number(seq), beganAtMs, atMs: sinceMs(), machine });
      tell(() => `${name}: bills ${key}${stream ? `, number ${seq} of ${stream}` : ''}`);
      await mayStop('after its effect');
      await pause(dice.below(50));
    };
    const noted = (fields: object, text: string) => tell(() => `${name}: ${text}${'reason' in fields ? ` (${fields.reason})` : ''}`);
    const log: Log = { ...silent, warn: noted, error: noted };
    const program = startProgram({ machine, services, setup: plan.setup, isRelay: place === 0, log, handle });
    programs[place] = program;
    const every = (ms: number, work: () => Promise<unknown>): void =>
      void clock.after(
        ms,
        () =>
          void work().then(
            () => every(ms, work),
            () => every(ms, work),
          ),
      );
    every(minute, () => program.sweep());
    // Somebody looks what stands still, and lets it go on.
    every(5 * minute, async () => {
      for (const { stream, state, last } of await program.commands.blocked()) {
        if (state !== 'blocked') continue;
        const number = `${stream} ${last + 1}`;
        giveUp(number, Math.min(...plan.messages.flatMap((sent) => (sent.stream === stream ? [sent.atMs] : []))));
        await program.commands.resume(stream);
      }
    });
    tell(() => `${name} begins${skewMs ? `, its clock ${skewMs} ms ahead` : ''}`);
  };

  for (let place = 0; place < places; place++) boot(place, 1);
  broker.subscribe({ topic: 'orders', name: 'billing', workers: () => programs.map(({ billing }) => billing) });
  broker.subscribe({ topic: 'delayed', name: 'delay', workers: () => programs.map(({ delay }) => delay) });
  for (const disaster of plan.disasters) time.at(startMs + disaster.atMs, () => strike(disaster));
  for (const sent of plan.messages) time.at(startMs + sent.atMs, () => void publish(sent));
  for (const { againMs, ...sent } of plan.messages) if (againMs !== undefined) time.at(startMs + againMs, () => void publish(sent));
  for (const act of plan.acts) time.at(startMs + act.atMs, () => void operate(act));

  const left = () => ({
    'messages to publish': plan.messages.length - accepted.size,
    deliveries: broker.waiting(),
    tasks: queue.waiting(),
    'parked messages': documents.collections.get('ptk-parked')?.size ?? 0,
    'marks of tasks': documents.collections.get('ptk-untasked')?.size ?? 0,
    'messages in the outbox': [...(documents.collections.get('ptk-outbox')?.values() ?? [])].filter(
      ({ fields }) => fields.state === 'pending',
    ).length,
  });
  const latestMs = Math.max(plan.troubledMs, ...plan.acts.map(({ atMs }) => atMs));
  for (let untilMs = latestMs; untilMs < longestMs; untilMs += minute) {
    await time.runUntil(startMs + untilMs);
    if (Object.values(left()).every((count) => count === 0)) break;
  }
  // What is repeated is repeated once a lease is over.
  await time.runUntil(time.nowMs() + 3 * minute);

  const numbers = new Map<string, number[]>();
  for (const { fields } of documents.collections.get('ptk-outbox')?.values() ?? []) {
    const { stream, seq } = fields as { readonly stream: string; readonly seq: number };
    if (stream !== '') numbers.set(stream, [...(numbers.get(stream) ?? []), seq]);
  }
  return {
    ...{
      plan,
      effects,
      stopped,
      runs,
      givenUp,
      accepted,
      told,
      ackedUndone,
      acks,
      begunAgain,
      numbers,
      failovers,
      story,
      misfortunes: struck,
    },
    bills: billsOf(),
    books: new Map([...(documents.collections.get('books') ?? [])].map(([stream, { fields }]) => [stream, fields.numbers as number[]])),
    deadLetters: letters.kept.map(({ message, reason }) => ({ key: message.attributes[attribute.key] ?? '', reason })),
    left: left(),
    counts: { kills, faults: struck.length + plan.disasters.length },
  };

  function strike({ kind, place, forMs }: Disaster): void {
    const machine = programs[place]?.machine;
    if (kind === 'outage') {
      tell(() => `no service answers for ${forMs} ms`);
      downUntilMs = Math.max(downUntilMs, time.nowMs() + forMs);
    } else if (kind === 'failover') {
      tell(() => `Redis fails over, and forgets the last ${forgottenMs} ms`);
      failovers.push(sinceMs());
      redis.forget(time.nowMs() - forgottenMs);
    } else if (machine?.isAlive() && kind === 'freeze') {
      machine.freeze(time.nowMs() + forMs);
    } else if (machine?.isAlive()) {
      kills += 1;
      tell(() => `${machine.name} is killed`);
      machine.kill();
      time.at(time.nowMs() + forMs, () => boot(place, Number(machine.name.slice(1)) + 1));
    }
  }

  /** Has a process do something; where it dies, or has an error, one tries it again, until it is done. */
  async function untilDone<T>(name: string, work: (program: Program) => Promise<T>): Promise<T> {
    const dice = diceOf(name);
    for (;;) {
      const alive = programs.filter(({ machine }) => machine.isAlive());
      const program = alive[dice.below(alive.length)];
      const patience = new Promise<'given up'>((resolve) => void time.at(time.nowMs() + minute, () => resolve('given up')));
      const end =
        program &&
        (await Promise.race([
          work(program).then(
            (value) => ({ value }),
            () => 'failed' as const,
          ),
          patience,
        ]));
      if (typeof end === 'object') return end.value;
      await new Promise<void>((resolve) => void time.at(time.nowMs() + 1_000 + dice.below(2_000), resolve));
    }
  }

  async function publish(sent: Sent): Promise<void> {
    const { key, way, stream, dueMs } = sent;
    const text = `order ${key}`;
    const due = dueMs === undefined ? {} : { deliverAt: new Date(startMs + dueMs) };
    const outgoing: Outgoing = { key, text, ...due, ...(stream !== undefined && { stream }) };
    await untilDone(`publisher of ${key}`, async ({ machine, publish: publishAll, firestore }) => {
      tell(() => `${machine.name}: publishes ${key}`);
      if (way === 'direct') return publishAll('orders', [outgoing], undefined);
      if (way === 'function') {
        const publisher = machine.reach(broker.publisher, 'SERVICE_UNAVAILABLE');
        const topic = 'projects/shop/topics/delayed';
        return createPublisher({ publisher, topic, system: machine.system })({ key, data: text, deliverAtMs: startMs + (dueMs ?? 0) });
      }
      const order = firestore.doc(`orders/${key}`);
      const regret = new Error('the order is rolled back');
      return firestore
        .runTransaction(async (transaction) => {
          if ((await transaction.get(order)).exists) return;
          await publishAll('orders', [outgoing], transaction);
          transaction.set(order, { text });
          if (way === 'regretted') throw regret;
        })
        .catch((error: unknown) => {
          if (error !== regret) throw error;
        });
    });
    accepted.set(key, sent);
    tell(() => `the publisher of ${key} is told that it is published`);
  }

  async function operate(act: Act): Promise<void> {
    const { key, kind, toMs } = act;
    while (!accepted.has(key)) await new Promise<void>((resolve) => void time.at(time.nowMs() + minute, resolve));
    const id = `orders/${key}`;
    const answer = await untilDone(`operator of ${key}`, async ({ delays }) =>
      kind === 'cancel' ? delays.cancel(id) : delays.reschedule(id, startMs + toMs),
    );
    told.push({ ...act, answer: answer.outcome, toldAtMs: sinceMs() });
    tell(() => `the operator who wants to ${kind} ${key} is told: ${answer.outcome}`);
  }
}

/**
 * A bill for each run whose transaction commits; and, where the handler reads, a book for each stream, with its numbers in the order in which they came. What
 * it reads protects a transaction by itself.
 */
async function writeWithin(transaction: Transaction, db: Firestore, runId: string, bill: Bill, reads: boolean): Promise<void> {
  const { stream, seq } = bill;
  const book = reads && stream !== undefined ? db.doc(`books/${stream}`) : undefined;
  const numbers = book && ((await transaction.get(book)).get('numbers') ?? []);
  transaction.set(db.doc(`bills/${runId}`), bill);
  if (book) transaction.set(book, { numbers: [...numbers, seq] });
}
