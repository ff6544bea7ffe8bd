import { AsyncResource } from 'node:async_hooks';
import {
  anySignal,
  type Context,
  handlerContextOf,
  type LayerParts,
  lazyContext,
  ShutdownError,
  type Verdict,
  verdictOf,
} from '../core/delivery.ts';
import { failureOf, invalid, isStoreFault, withExternalCause } from '../core/errors.ts';
import { logIdsOf, type Message, positionOf } from '../core/message.ts';
import { insideTransaction, outsideTransaction } from '../core/open-transaction.ts';
import { abandonedTransactions } from '../core/rolled-back.ts';
import { untilClose } from '../core/time.ts';
import { type Admission, createAdmission, type Permit, type RunningCall } from './admission.ts';
import { matchVerdicts } from './batch-results.ts';
import { forwardAborts } from './call-signal.ts';
import type { Ticket, TicketRequest } from './claim-tickets.ts';
import { createConflictRetries } from './conflicts.ts';
import {
  type AbortCause,
  classify,
  decideAfterAbort,
  isSuspectAfter,
  notStarted,
  outcomeOf,
  type ResultRules,
} from './decide.ts';
import type { Next } from './decide-retry.ts';
import { createFenceWatch } from './fence-watch.ts';
import { callThrough, type FailedCall, type Middleware } from './hooks.ts';
import type { Hold, Job, Outcome, Phase } from './job.ts';
import type { Semaphore } from './semaphore.ts';
import { createSends, type Sender } from './sends.ts';

/** The messages of one handler call. */
export type Jobs<J extends Job = Job> = readonly [J, ...J[]];

/** A user's handler, of one message or of a batch. */
export type UserHandler = (input: never, context: never) => unknown;

/**
 * The signal of a call aborts after `ms`, and the call is abandoned `graceMs` later. `option` names
 * the setting.
 */
export type Limit = { readonly ms: number; readonly graceMs: number; readonly option: string };

/** Runs work in an async context, as an `AsyncResource` does. */
export interface AsyncScope {
  runInAsyncScope<T>(work: () => T): T;
}

/** Everything is optional: the low-level API passes messages to its handler as they are. */
export type ExecutorOptions = Partial<ResultRules> & {
  readonly admission?: Admission;
  /** The connections that handlers' transactions share. */
  readonly pool?: Semaphore | undefined;
  readonly isBatched?: boolean;
  /**
   * The async context of calls that have none of their own; by default that of `createExecutor`'s
   * caller.
   */
  readonly scope?: AsyncScope;
  readonly limit?: Limit;
  /** Converts and validates a message, or returns the verdict on a message that must not run. */
  readonly prepare?: (job: Job) => Message | Verdict | Promise<Message | Verdict>;
  /** Runs a call in its span. */
  readonly trace?: ((jobs: Jobs, run: () => Promise<Outcome[]>) => Promise<Outcome[]>) | undefined;
  /** Lets the publisher recognise messages that the handler forwards. */
  readonly track?: (jobs: Jobs, call: () => unknown) => unknown;
  /** Set if the handler runs in transactions. */
  readonly send?: Sender | undefined;
  readonly subscription?: string;
  readonly middleware?: readonly Middleware[];
  /** Called once for each message whose attempt has ended. */
  readonly count?: (outcome: 'handled' | 'failed', job: Job) => void;
  /** Must not throw. */
  readonly onError?: (error: unknown, jobs: Jobs, next: FailedCall['next']) => void;
};

/**
 * The only code that calls a user's handler. A commit strategy claims a message, and then calls
 * `acquire`, `run` and `report`. The last two are separate, because a transaction may rerun its handler.
 */
export interface Executor {
  /** Whether the handler takes several messages at once. */
  readonly isBatched: boolean;
  /** The time limit of a call. */
  readonly limit: Limit | undefined;

  // Before a claim

  /** Waits until a claim can get a connection soon. Absent without a pool, and for batches. */
  readonly takeTicket: ((request: TicketRequest) => Promise<Ticket | undefined>) | undefined;
  /** The connections for handlers. Absent without a pool. */
  readonly pool: Semaphore | undefined;
  /** The phase for a claim that is about to be written; `undefined` if its handler can start at once. */
  phaseOfClaim(runsOnce: boolean): Phase | undefined;
  /** Whether a handler that runs on a pool has used its `fence`, so that no message may run in a unit. */
  readsFence(): boolean;

  // Before a message joins a batch

  /** Validates the message, and sets `job.input`. @returns the outcome of a message that must not run */
  prepare(job: Job): Outcome | undefined | Promise<Outcome | undefined>;
  /** @returns a function that ends the turn, or the outcome of a crash suspect that must come back later */
  takeSuspectTurn(holds: readonly Hold[]): (() => void) | Outcome;
  /** Waits until a batch's retry may use a connection. Absent without a pool. @returns its release */
  readonly takeRetryShare: (() => Promise<(() => void) | undefined>) | undefined;

  // A call

  /** Waits for permission to call the handler. @returns that, or the outcome of jobs that get none */
  acquire(holds: readonly Hold[], isSingle?: boolean): Permit | Outcome | Promise<Permit | Outcome>;
  /**
   * Calls the handler, inside the strategy's transaction if it has one, and classifies the result.
   * @returns one outcome for each job. It rejects only if the store fails while it writes the
   * messages that the handler sent
   */
  run(jobs: Jobs, permit: Permit, transaction?: unknown): Promise<Outcome[]>;
  /** `acquire` and `run` for jobs without a transaction. */
  execute(jobs: Jobs): Promise<Outcome[]>;
  /** Repeats a transaction that has conflicted, with a back-off. */
  repeatOnConflict<T>(
    permit: Permit,
    transact: () => Promise<T | 'contended'>,
  ): Promise<T | 'contended'>;
  /**
   * The outcomes of handlers whose transaction failed.
   * @throws the error if the store is at fault, which uses no attempt
   */
  commitFailed(jobs: Jobs, error: unknown): Outcome[];
  /**
   * Logs and counts the end of an attempt, and calls `onError`.
   * @param batch the jobs of a batch that is split, which uses no attempt
   */
  report(outcome: Outcome, next: Next['kind'], batch?: Jobs): void;

  // Pause and close

  /** Whether the consumer is paused or closed, and so starts no handler. */
  isStopped(): boolean;
  /** Calls the listener when the consumer closes. */
  onClose(listener: () => void): void;
  /** Makes `close` wait for a write that is retried in the background. It must not reject. */
  trackWrite(write: Promise<unknown>): void;
}

type Result = PromiseSettledResult<unknown>;

/** What applies to all messages of a call. */
type CallEnd = {
  /** The executor stopped waiting for the handler. */
  readonly isAbandoned: boolean;
  /** A function, because it creates signals that a successful call does not need. */
  abortCause(): AbortCause | undefined;
};

export function createExecutor(
  parts: LayerParts,
  handler: UserHandler,
  options: ExecutorOptions = {},
): Executor {
  const { consumer, log, meter } = parts;
  const { clock } = parts.system;
  const {
    admission = createAdmission(clock),
    pool,
    isBatched = false,
    limit,
    send,
    subscription = '',
    middleware = [],
  } = options;
  const rules: ResultRules = {
    trustsErrorCodes: true,
    countsNacks: false,
    errorDetails: false,
    ...options,
  };
  const { calls } = admission;
  const ownScope = options.scope ?? captureScope();
  const fences = createFenceWatch(pool !== undefined);

  const acquire = (holds: readonly Hold[], isSingle = true) =>
    admission.acquire(holds, isSingle, pool, send !== undefined);

  function run(jobs: Jobs, permit: Permit, transaction?: unknown): Promise<Outcome[]> {
    warnOfSuspect(jobs[0]);
    const steps = async (): Promise<Outcome[]> => {
      // The messages of a batch are prepared before they join it. Nothing else is awaited
      // needlessly, because every message pays for that.
      const preparing = isBatched && jobs[0].input ? undefined : prepare(jobs[0]);
      const refusal = preparing && (await preparing);
      if (refusal) return [refusal];
      const isInTime = !admission.rate || (await admission.waitForRate(signalOf(jobs)));
      const isStopped = admission.isStopped() && (!permit.isFinalBatch || signalOf(jobs).aborted);
      // A transaction that conflicts must not start the handler again after `close`.
      permit.isFinalBatch = false;
      // The process may have been frozen while it began the transaction or validated the message.
      const hasWaited = transaction !== undefined || preparing !== undefined;
      const isLost = hasWaited && holdsOf(jobs).some(({ lease }) => lease.isLost());
      // A handler that started with an aborted signal would leave its effects unknown for nothing.
      const isAborted = jobs[0].hasExternalEffects && abortedSignalOf(jobs) !== undefined;
      return isInTime && !isStopped && !isLost && !isAborted
        ? call(jobs, permit, transaction)
        : jobs.map(() => notStarted);
    };
    return inScope(jobs[0], () => options.trace?.(jobs, steps) ?? steps());
  }

  /** If the process crashes again, this is the last trace of the message that caused the crash. */
  function warnOfSuspect({ holds, key, message }: Job): void {
    const crashes = holds.find((hold) => isSuspectAfter(hold.crashes))?.crashes;
    if (crashes !== undefined)
      log.warn(
        { key, ...logIdsOf(message), crashes },
        'message was held by a worker in several crashes; such messages run one at a time',
      );
  }

  /**
   * A message may run during the delivery of another. It gets the async context of its own
   * delivery, or else that of its consumer.
   */
  function inScope<T>({ context }: Job, work: () => T): T {
    const scope: AsyncScope = (!isBatched && context.scope) || ownScope;
    // A scope for each call, so that `enterWith` in one handler does not reach the next.
    return scope.runInAsyncScope(captureScope).runInAsyncScope(work);
  }

  /** Sets `job.input`. @returns the outcome of a message that must not reach the handler */
  function prepare(job: Job): Outcome | undefined | Promise<Outcome | undefined> {
    const accept = (input: unknown) => {
      if (verdictOf(input) === input) return outcomeOf(input as Verdict);
      job.input = input as Message;
      return undefined;
    };
    const input = options.prepare?.(job) ?? job.message;
    if (!(input instanceof Promise)) return accept(input);
    return withDeadline([job], {}, () => input).then((result) =>
      result.status === 'rejected' ? classify(result, job, rules) : accept(result.value),
    );
  }

  async function call(jobs: Jobs, permit: Permit, transaction: unknown): Promise<Outcome[]> {
    const [first] = jobs;
    const nowMs = clock.nowMs();
    for (const job of jobs) job.startedAtMs = nowMs;
    const messages = jobs.map(({ input }) => input) as [Message, ...Message[]];
    const jobOf = isBatched ? finderIn(jobs) : () => first;
    const sends = send && createSends(send, transaction as never, (to) => jobOf(to, sendUsage));
    const attempt = first.context.attempt ?? 1;
    /** The handler of a batch may sort or empty its array. */
    const passed = [...messages];
    let perMessage: Result[] | undefined;
    /** A batch handler runs until the promises in its array have settled. */
    const settled = async (returning: Promise<unknown>) => {
      const returned = await returning;
      perMessage =
        isBatched && Array.isArray(returned)
          ? matchVerdicts(await Promise.allSettled(returned), messages, passed)
          : undefined;
      return returned;
    };

    const result = await withDeadline(jobs, permit, async (signal) => {
      const context: Context = Object.assign(
        isBatched ? lazyContext(signal) : handlerContextOf(first.context, signal),
        { attempt },
        isBatched && {
          idempotencyKeyOf: (message: Message) => jobOf(message, keyUsage).context.idempotencyKey,
        },
        sends && { transaction, send: sends.send },
      );
      const { fence } = first.context;
      if (fence !== undefined && !isBatched) fences.give(context, fence);
      const handle = () => handler((isBatched ? passed : first.input) as never, context as never);
      const isDone = (one: Result) => classify(one, first, rules).kind === 'done';
      const succeeds = (returned: unknown) => (perMessage ?? [fulfilled(returned)]).every(isDone);
      const throughMiddleware = async () => {
        let handled: Promise<unknown> | undefined;
        const returned = await settled(
          callThrough(
            middleware,
            { subscription, messages: [...messages], attempt, signal: context.signal },
            () => (handled = Promise.try(handle)),
          ),
        );
        // A middleware's ack must not commit the writes of a handler that did not succeed.
        return sends && handled && succeeds(returned) ? settled(handled) : returned;
      };
      const direct = isBatched ? () => settled(Promise.try(handle)) : handle;
      const wrapped = middleware.length > 0 ? throughMiddleware : direct;
      const scoped = sends ? () => insideTransaction(wrapped) : wrapped;
      const returned = await (options.track ? options.track(jobs, scoped) : scoped());
      // The error of a send must not replace the handler's own failure or verdict.
      if (sends?.hasUnawaited() && succeeds(returned)) await sends.unawaited();
      return returned;
    });

    const { isAbandoned } = result;
    if (isAbandoned && sends !== undefined) abandonedTransactions.add(Object(transaction));
    if (!isAbandoned && calls.abandoned.size > 0) calls.abandoned.clear();
    const own = result.status === 'fulfilled' ? perMessage : undefined;
    return jobs.map((job, index) =>
      classified(own?.[index] ?? result, job, !own && jobs.length > 1, result),
    );
  }

  /**
   * Waits for user code until it ends, its deadline passes or its permit is abandoned. A later result
   * is ignored.
   */
  function withDeadline(
    jobs: Jobs,
    permit: Pick<Permit, 'abandon'>,
    work: (signal: () => AbortSignal) => unknown,
  ): Promise<Result & CallEnd> {
    const { promise, resolve } = Promise.withResolvers<Result & CallEnd>();
    const stop = new AbortController();
    let unlink: (() => void) | undefined;
    const signal = () => {
      if (calls.running.has(running)) unlink ??= forwardAborts(signalOf(jobs), stop);
      return stop.signal;
    };
    const abortCause = () =>
      abortCauseOf(stop.signal.aborted ? stop.signal : abortedSignalOf(jobs));
    const running: RunningCall = {
      messageId: jobs[0].message.messageId,
      sinceMs: clock.monotonicMs(),
      isAborted: () => abortCause() !== undefined,
    };
    const end = (result: Result, isAbandoned = false) => {
      cancel?.();
      unlink?.();
      permit.abandon = undefined;
      calls.running.delete(running);
      calls.endedCount += 1;
      resolve(Object.assign(result, { isAbandoned, abortCause }));
    };
    const abandon = (reason: Error) => {
      // Protection: a result after the timeout is ignored.
      end({ status: 'rejected', reason }, true);
      if (calls.abandoned.size < maxAbandoned) calls.abandoned.add(running);
      // Protection: a timeout aborts the signal.
      stop.abort(reason);
    };
    const timeOut = ({ option, ms, graceMs }: Limit) => {
      const reason = new TimeoutError(`the handler exceeded ${option} (${ms} ms)`);
      withExternalCause(reason, { name: reason.name, code: '', message: reason.message });
      if (graceMs === 0) return abandon(reason);
      meter?.record('ptk.dedup.given_up', { consumer });
      log.error(
        { key: jobs[0].key, messageId: running.messageId, runMs: ms },
        `handler exceeded ${option}; its key is released when the lease expires`,
      );
      cancel = clock.after(graceMs, () => abandon(reason), untilClose);
      stop.abort(reason);
    };
    const settle = (result: Result) => {
      // A handler that blocks the event loop ends before the timer can fire.
      if (
        calls.running.has(running) &&
        limit?.graceMs === 0 &&
        clock.monotonicMs() - running.sinceMs > limit.ms
      )
        timeOut(limit);
      if (!calls.running.has(running)) return void calls.abandoned.delete(running);
      end(result);
    };
    // Protection: a handler that hangs loses its key.
    let cancel = limit && clock.after(limit.ms, () => timeOut(limit), untilClose);
    permit.abandon = abandon;
    calls.running.add(running);
    Promise.resolve(work(signal)).then(
      (value) => settle({ status: 'fulfilled', value }),
      (reason: unknown) => settle({ status: 'rejected', reason }),
    );
    return promise;
  }

  /** @param isShared the result belongs to several messages */
  function classified(result: Result, job: Job, isShared: boolean, end: CallEnd): Outcome {
    const outcome = classify(result, job, rules);
    if (outcome.kind === 'done') return outcome;
    const needsSplit = isShared && outcome.kind !== 'deferred';
    const unsuccessful = { ...outcome, isAbandoned: end.isAbandoned, needsSplit };
    const cause = end.abortCause();
    return cause ? decideAfterAbort(unsuccessful, job, cause) : unsuccessful;
  }

  function report(outcome: Outcome, next: Next['kind'], batch?: Jobs): void {
    const { kind, job, thrown } = outcome;
    if (job?.key !== undefined && !batch && (kind === 'done' || thrown))
      meter?.record('ptk.dedup.handled', { consumer, outcome: thrown ? 'failed' : 'processed' });
    if (job && !batch && kind !== 'deferred')
      options.count?.(kind === 'done' ? 'handled' : 'failed', job);
    const about = thrown && failureOf(thrown.error, rules.errorDetails);
    if (batch)
      log.info(
        { consumer, messages: batch.length, ...about },
        'batch failed; its halves are handled separately',
      );
    if (job && outcome.isInterrupted && kind === 'deferred')
      log.warn(
        { key: job.key, ...logIdsOf(job.message) },
        outcome.hasUnknownEffects
          ? 'handler aborted by a shutdown; its external effects are unknown, as after a crash'
          : 'handler aborted by a shutdown; its message runs again without using an attempt',
      );
    if (!job || !thrown || next === 'ack') return;
    const { key, message, context } = job;
    const { stream, sequence: seq } = positionOf(message);
    const fields = {
      key,
      ...logIdsOf(message),
      stream,
      seq,
      attempt: context.attempt ?? 1,
      next,
      ...about,
    };
    if (!batch) log.warn(fields, 'handler failed');
    inScope(job, () => options.onError?.(thrown.error, batch ?? [job], next));
  }

  return {
    acquire,
    takeTicket:
      pool && !isBatched
        ? (request: TicketRequest) => admission.takeTicket(pool, request)
        : undefined,
    pool,
    takeRetryShare: pool && (() => admission.takeRetryShare(pool)),
    takeSuspectTurn: admission.takeSuspectTurn,
    run,
    repeatOnConflict: createConflictRetries(parts),
    report,
    isBatched,
    limit,
    isStopped: admission.isStopped,
    onClose: admission.onClose,
    readsFence: fences.wasRead,
    trackWrite(write: Promise<unknown>): void {
      admission.lateWrites.add(write);
      void write.then(() => admission.lateWrites.delete(write));
    },
    phaseOfClaim: (runsOnce: boolean) => admission.phaseOfClaim(runsOnce, isBatched, pool),
    prepare: (job: Job) => inScope(job, () => prepare(job)),
    async execute(jobs: Jobs): Promise<Outcome[]> {
      const acquiring = acquire(holdsOf(jobs), jobs.length === 1);
      const permit = acquiring instanceof Promise ? await acquiring : acquiring;
      return 'kind' in permit ? jobs.map(() => permit) : run(jobs, permit).finally(permit.release);
    },
    commitFailed(jobs: Jobs, error: unknown): Outcome[] {
      if (isStoreFault(error)) throw error;
      const end = { isAbandoned: false, abortCause: () => abortCauseOf(abortedSignalOf(jobs)) };
      return jobs.map((job) =>
        classified({ status: 'rejected', reason: error }, job, jobs.length > 1, end),
      );
    },
  };
}

const fulfilled = (value: unknown): Result => ({ status: 'fulfilled', value });

class TimeoutError extends Error {
  override readonly name = 'TimeoutError';
}

/** The highest concurrency, which is all that the health check compares them with. */
const maxAbandoned = 10_000;

/** The caller's async context, without its transaction, which is not that of any later handler. */
export const captureScope = (): AsyncResource =>
  outsideTransaction(() => new AsyncResource('pubsub-toolkit'));

export const holdsOf = (jobs: Jobs): readonly Hold[] =>
  jobs.length === 1 ? jobs[0].holds : jobs.flatMap(({ holds }) => holds);

const signalOf = (jobs: Jobs) => anySignal(...jobs.map(({ context }) => context.signal));

const abortedSignalOf = (jobs: Jobs): AbortSignal | undefined =>
  jobs.find(({ context }) => context.signal.aborted)?.context.signal;

const abortCauseOf = (aborted: AbortSignal | undefined): AbortCause | undefined =>
  aborted && (aborted.reason instanceof ShutdownError ? 'shutdown' : 'fault');

const keyUsage =
  'idempotencyKeyOf takes one of the messages of this batch; pass the original object, not a copy';
const sendUsage =
  'in a batch handler, send needs the source message to derive a key that does not depend on the batch: call send({ topic, … }, message), or call publish with an explicit key and the transaction';

function finderIn(jobs: Jobs): (input: Message | undefined, usage: string) => Job {
  const byInput = new Map(jobs.map((job) => [job.input, job]));
  return (input, usage) => {
    const job = byInput.get(input);
    if (!job) throw invalid(usage);
    return job;
  };
}
