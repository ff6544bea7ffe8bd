import type { Outgoing } from '../../../src/entry/index.ts';
import { textOf } from '../../../src/shared/core/errors.ts';
import { pause } from '../../../src/shared/core/time.ts';
import {
  attributesOf,
  type Body,
  isTransaction,
  type Operation,
  occurrences,
  type Subscription,
} from '../case.ts';
import type { Result } from '../journal.ts';
import type { Application } from './application.ts';
import { clock } from './time.ts';

/** `atMs` is the time of the first attempt, so that every attempt asks for the same due time. */
type Attempt = Operation & { readonly atMs: number };

const retryMs = 1_000;
const plannedRollback = new Error('a planned rollback');
const resultOf = (isDone: boolean): Result => ({ outcome: isDone ? 'committed' : 'refused' });

async function publish({ ptk, mistake }: Application, attempt: Attempt, transaction?: unknown) {
  const messages = attempt.bodies.map(
    (body): Outgoing => ({
      key: mistake === 'a new key for each attempt' ? `${attempt.id}/${body.id}` : body.id,
      json: { ...body, ...(body.isLarge && { padding: 'x'.repeat(1_100_000) }) },
      ...(body.stream && { stream: body.stream }),
      ...(body.delayMs &&
        mistake !== 'no delay' && { id: body.id, deliverAt: attempt.atMs + body.delayMs }),
    }),
  );
  const sequences: (number | null)[] = [];
  for (const list of attempt.isSplit ? messages.map((message) => [message]) : [messages])
    for (const { sequence } of await ptk.publish(attempt.topic, list, { transaction }))
      sequences.push(sequence ?? null);
  return { outcome: 'committed', sequences } as const;
}

async function publishInTransaction(application: Application, attempt: Attempt): Promise<Result> {
  const { ptk, database, mistake } = application;
  const work = async (transaction: unknown) => {
    const within = mistake === 'a publish outside the transaction' ? undefined : transaction;
    const result =
      mistake === 'a publish after the commit'
        ? undefined
        : await publish(application, attempt, within);
    await database.mark(transaction, attempt.id);
    await pause(clock, attempt.holdMs ?? 0);
    if (attempt.rollsBack) throw plannedRollback;
    return result;
  };
  const result = await (attempt.kind === 'ptk.transaction'
    ? ptk.transaction(work)
    : database.transaction(work));
  return result ?? publish(application, attempt);
}

async function publishWithoutToolkit({ ptk, mistake }: Application, { topic, bodies }: Attempt) {
  for (const body of bodies) {
    const attributes = attributesOf(mistake === 'no stream' ? { id: body.id } : body);
    await ptk.pubsub.topic(topic).publishMessage({ json: body, attributes });
  }
  return resultOf(true);
}

async function perform(application: Application, attempt: Attempt): Promise<Result> {
  const { ptk, scenario } = application;
  const body = attempt.bodies[0] as Body;
  const { id, stream = '', delayMs = 0, everyMs = 0 } = body;
  switch (attempt.kind) {
    case 'publish':
      return publish(application, attempt);
    case 'own transaction':
    case 'ptk.transaction':
      return publishInTransaction(application, attempt);
    case 'publish without toolkit':
      return publishWithoutToolkit(application, attempt);
    case 'schedule':
      await ptk.delays.schedule(attempt.topic, { id, json: body }, { everyMs });
      return resultOf(true);
    case 'cancel':
      return resultOf((await ptk.delays.cancel(id)) === 'cancelled');
    case 'reschedule':
      return resultOf((await ptk.delays.reschedule(id, attempt.atMs + delayMs)) === 'rescheduled');
    case 'retry dead letters':
      return resultOf((await ptk.deadLetters.retry({})) > 0);
    case 'skip': {
      const { name } = scenario.subscriptions[0] as Subscription;
      const outcome = await ptk.streams.skip(name, stream, 1);
      // A refusal is an error only while the message is not yet skipped: an earlier `skip` whose
      // worker was killed holds the stream until its lease expires.
      if (outcome.kind === 'refused' && (await ptk.streams.status(name, stream)).last === 0)
        throw new Error(outcome.reason);
      return resultOf(true);
    }
  }
}

/**
 * What an error says about whether the operation committed. Only the errors of `ptk.transaction`
 * promise that information.
 */
function outcomeOf({ kind }: Operation, error: unknown): Result['outcome'] {
  if (error === plannedRollback) return 'rolled back';
  const { committed } = Object(error);
  if (kind !== 'ptk.transaction' || committed === 'unknown') return 'unknown';
  return committed ? 'committed' : 'rolled back';
}

/** Whether an operation's precondition is met, such as a dead letter to retry. */
async function isDue({ ptk, journal }: Application, { kind, bodies, wave = 0 }: Operation) {
  if (kind === 'retry dead letters') return (await ptk.deadLetters.count()) > 0;
  if (kind === 'skip') return (await ptk.streams.blocked()).length > 0;
  if (kind === 'cancel' && bodies[0]?.everyMs)
    return new Set(journal.read('effect').map(({ key }) => key)).size >= occurrences;
  return journal.read('wave').length >= wave;
}

async function runOperation(application: Application, operation: Operation): Promise<void> {
  const { journal, steps, closing, log, worker } = application;
  const { id } = operation;
  const began = () => journal.read('began').find((entry) => entry.operation === id);
  const hasEnded = () => journal.read('ended').some((entry) => entry.operation === id);
  const end = (result: Result) => journal.write({ is: 'ended', operation: id, ...result });

  if (!began()) await pause(clock, operation.waitMs ?? 0);
  for (; !closing.aborted; await pause(clock, retryMs)) {
    if (!began() && !(await isDue(application, operation).catch(() => false))) continue;
    await steps.pass();
    if (hasEnded()) return;
    if (began() && isTransaction(operation)) return end({ outcome: 'unknown' });
    const atMs = began()?.atMs ?? clock.nowMs();
    journal.write({ is: 'began', operation: id, worker, atMs });
    const result = await perform(application, { ...operation, atMs }).catch((error: unknown) => {
      log({ reason: textOf(error) }, `${id} failed`);
      return isTransaction(operation) ? { outcome: outcomeOf(operation, error) } : undefined;
    });
    await steps.pass();
    if (result) end(result);
    journal.write({ is: 'returned', operation: id, worker });
    if (result) return;
  }
}

/** Runs the operations that no other worker has finished. */
export async function runPublisher(application: Application, operations: readonly Operation[]) {
  for (const operation of operations) await runOperation(application, operation);
}
