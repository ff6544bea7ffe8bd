import { basename } from 'node:path';
import type { Transaction } from '@google-cloud/firestore';
import type { Delivered } from '../../../../src/runtime/context/message.ts';
import type { Verdict } from '../../../../src/shared/core/delivery.ts';
import { attribute } from '../../../../src/shared/core/message.ts';
import { pause } from '../../../../src/shared/core/time.ts';
import { effectsCollection } from '../../checks/exactly-once.ts';
import { handlerStops } from '../../engine/process-faults.ts';
import type { Host } from '../../toolkit/ports.ts';
import { startMs } from '../basic/plan.ts';
import { isOf, type Run } from './outcome.ts';
import type { Step, Subscriber } from './plan.ts';
import { isOfPreviousRelease } from './policy.ts';
import type { Handling } from './run.ts';

export type Given = {
  readonly signal: AbortSignal;
  readonly attempt: number;
  readonly transaction?: Transaction;
};
/** What a handler publishes before its effect. */
type Reply = (messages: readonly Delivered[], given: Given) => Promise<unknown>;
type End = {
  readonly end: NonNullable<Run['end']>;
  readonly verdict?: Verdict;
  readonly untilMs?: number;
  readonly error?: unknown;
};

/**
 * A message stops crashing processes after this many crashes, so that a run ends even if the
 * message is never given up.
 */
export const mostCrashes = 16;

const never = () => new Promise<never>(() => {});

/**
 * The user's handler of one subscription in one process, for single messages and for batches. It
 * follows the steps of each message.
 */
export function handlerOf(
  world: Handling,
  { machine, firestore }: Host,
  place: number,
  subscriber: Subscriber,
  reply?: Reply,
) {
  const { plan, seen, stepsDone, sinceMs, isTroubled, tell } = world;
  const { clock } = machine.system;
  const timeoutMs = subscriber.timeout?.ms;
  /** `maxRunMs` aborts the signal, and accepts a result for one more lease. */
  const graceMs = subscriber.timeout?.option === 'maxRunMs' ? plan.setup.leaseMs : 0;
  const dice = world.diceOf(`handler of ${subscriber.name} in ${machine.name}`);
  const mayStop = handlerStops(world, { machine, place }, dice);

  const stepOf = (run: Run): Step | undefined =>
    plan.items.find(({ id }) => id === run.id)?.steps[subscriber.name]?.[
      stepsDone.filter(isOf(run)).length
    ];

  const say = (call: readonly Run[], what: string) =>
    tell(
      () =>
        `${machine.name}: ${subscriber.name}, ${call.map(({ id }) => id).join(' and ')}: ${what}`,
    );
  const failureOf = (call: readonly Run[]) => (call.length > 1 ? 'split' : 'failed');

  /** Only the first end of a call counts. */
  const finish = (call: readonly Run[], end: Pick<Run, 'end' | 'untilMs' | 'timedOut'>) => {
    if (call[0]?.end) return;
    for (const run of call) Object.assign(run, end, { endedAtMs: sinceMs() });
    say(
      call,
      end.untilMs === undefined
        ? `${end.end}${end.timedOut ? ' by its timeout' : ''}`
        : `waits until ${end.untilMs / 1_000} s`,
    );
  };

  const isOverdue = ([run]: readonly Run[]) =>
    run !== undefined && timeoutMs !== undefined && sinceMs() >= run.beganAtMs + timeoutMs;

  /**
   * Ends a call at its timeout, even if the toolkit misses the timeout.
   * @returns a function that stops the timer
   */
  const watchTimeout = (call: readonly Run[], { signal }: Given) => {
    if (timeoutMs === undefined) return undefined;
    const check = () =>
      isOverdue(call) &&
      finish(call, { end: failureOf(call), timedOut: { isAborted: signal.aborted } });
    if (graceMs === 0) signal.addEventListener('abort', check);
    let cancel = clock.after(timeoutMs, () => {
      cancel = clock.after(graceMs, check);
    });
    return () => cancel();
  };

  const writeEffects = (call: readonly Run[], { transaction }: Given) => {
    for (const run of call) {
      const index = seen.runs.indexOf(run);
      if (transaction) transaction.set(firestore.doc(`${effectsCollection}/${index}`), { index });
      else seen.effects.push({ ...run, atMs: sinceMs() });
    }
  };

  const crash = (call: readonly Run[]) => {
    finish(call, { end: 'crashed' });
    world.strike({ kind: 'kill', place, forMs: dice.below(10_000) }, machine);
    // A process that is closing already has a successor.
    if (machine.isAlive()) machine.kill();
    return never();
  };

  /**
   * Hangs past the timeout, and may then return. If the toolkit accepted that late result, a
   * transaction would commit its effect, and a message without a transaction would be lost.
   */
  const hang = async (
    call: readonly Run[],
    given: Given,
    { afterwards }: Step & { readonly kind: 'hang' },
  ): Promise<End> => {
    say(call, 'hangs');
    if (given.transaction) writeEffects(call, given);
    await new Promise((resolve) => given.signal.addEventListener('abort', resolve));
    if (afterwards === 'throws' || !isOverdue(call)) return { end: 'interrupted' };
    if (afterwards === 'hangs') return never();
    if (graceMs > 0 || dice.isBelow(0.5)) await pause(clock, graceMs + 1 + dice.below(20_000));
    say(call, 'returns late');
    return { end: 'returned' };
  };

  /**
   * Consecutive messages of a stream share a transaction. If its commit is rejected, they run again
   * one by one, like a batch that is split.
   */
  const groupOf = ({ stream, transactionAtMs }: Run) =>
    seen.runs.filter(
      (run) =>
        stream &&
        run.machine === machine &&
        run.subscriber === subscriber &&
        run.stream === stream &&
        run.transactionAtMs === transactionAtMs,
    );

  /** One bad message fails its whole batch. */
  const followSteps = (call: readonly Run[], given: Given): End | Promise<End> | undefined => {
    const steps = call.flatMap((run) =>
      [stepOf(run)].flatMap((step) => (step ? [{ run, step }] : [])),
    );
    const { run, step } = steps.find((one) => one.step.kind !== 'wait') ?? steps[0] ?? {};
    if (!run || !step) return undefined;
    if (step.kind === 'deadLetter')
      return {
        end: call.length > 1 ? 'split' : 'deadLetter',
        verdict: machine.library.deadLetter('refused', 'by the plan'),
      };
    if (step.kind === 'wait') {
      stepsDone.push(run);
      const untilMs = sinceMs() + step.ms;
      return {
        end: 'waits',
        untilMs,
        verdict: machine.library.retry(
          step.by === 'at' ? { at: startMs + untilMs } : { delayMs: step.ms },
        ),
      };
    }
    if (step.kind === 'crash') {
      seen.crashes.push(run);
      if (!step.repeats || seen.crashes.length >= mostCrashes) stepsDone.push(run);
      return crash(call);
    }
    if (!step.repeats && call.length === 1) stepsDone.push(run);
    // The previous release passes a message that it cannot read.
    if (step.kind === 'unreadable' && !isOfPreviousRelease(run)) {
      run.isUnreadable = true;
      const error = new machine.library.ToolkitError('MALFORMED_MESSAGE', 'the body is not JSON');
      return { end: failureOf(call), error };
    }
    if (step.kind === 'badWrite' && given.transaction) {
      given.transaction.update(firestore.doc('missing/document'), { id: run.id });
      run.hasBadWrite = true;
      finish(call, { end: groupOf(run).length > 1 ? 'split' : failureOf(call) });
      return { end: 'returned' };
    }
    return step.kind === 'hang' && timeoutMs !== undefined
      ? hang(call, given, step)
      : { end: failureOf(call) };
  };

  const handle = async (
    call: readonly Run[],
    messages: readonly Delivered[],
    given: Given,
  ): Promise<End> => {
    const { signal } = given;
    const isSlow = isTroubled() && dice.strikes('slow handler', plan.handler.slow / 2);
    await pause(clock, dice.below(isSlow ? plan.handler.slowMs : 500));
    if (call[0]?.timedOut) return { end: 'interrupted' };
    try {
      if (reply) await reply(messages, given);
    } catch (error) {
      return { end: 'interrupted', error };
    }
    await mayStop('before its effect');
    // After a freeze, the timer of the timeout is due too.
    if (isOverdue(call)) await pause(clock, 1);
    if (signal.aborted) return { end: 'interrupted' };
    const end = followSteps(call, given);
    if (end !== undefined) return end;
    writeEffects(call, given);
    await mayStop('after its effect');
    return { end: 'returned' };
  };

  return async (
    messages: Delivered | readonly Delivered[],
    given: Given,
  ): Promise<Verdict | undefined> => {
    const call: Run[] = [];
    const transactionAtMs =
      given.transaction && Reflect.get(given.transaction, 'beganAtMs') - startMs;
    for (const message of [messages].flat()) {
      const { [attribute.stream]: stream, [attribute.sequence]: seq = '0' } = message.attributes;
      const about = {
        subscriber,
        id: message.text(),
        source: basename(message.subscription),
        stream,
        seq: Number(seq),
      };
      call.push({
        ...about,
        attempt: given.attempt,
        signal: given.signal,
        machine,
        beganAtMs: sinceMs(),
        transactionAtMs,
        isRolledBack: () => Reflect.get(given.transaction ?? {}, 'isRolledBack') === true,
        call,
      });
    }
    for (const earlier of call.flatMap(groupOf)) if (earlier.hasBadWrite) earlier.end = 'split';
    seen.runs.push(...call);
    say(call, `attempt ${given.attempt} begins`);
    const stopWatching = watchTimeout(call, given);
    const { verdict, error, ...end } = await handle(call, [messages].flat(), given);
    if (!call[0]?.end && isOverdue(call)) await pause(clock, 1);
    stopWatching?.();
    finish(call, end);
    if (verdict || end.end === 'returned') return verdict;
    throw (
      error ?? (end.end === 'interrupted' ? given.signal.reason : new Error('the handler failed'))
    );
  };
}
