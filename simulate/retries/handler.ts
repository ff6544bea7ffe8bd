import { basename } from 'node:path';
import type { Transaction } from '@google-cloud/firestore';
import type { Delivered } from '../../src/runtime/context/message.ts';
import type { Verdict } from '../../src/shared/core/delivery.ts';
import { attribute } from '../../src/shared/core/message.ts';
import { pause } from '../../src/shared/core/time.ts';
import { handlerStops } from '../disasters.ts';
import { effectsCollection } from '../once.ts';
import { startMs } from '../plan.ts';
import type { Host } from '../ports.ts';
import { isOf, type Run } from './outcome.ts';
import type { Step, Subscriber } from './plan.ts';
import type { Handling } from './world.ts';

export type Given = { readonly signal: AbortSignal; readonly attempt: number; readonly transaction?: Transaction };
/** What a handler publishes before its effect. */
type Reply = (messages: readonly Delivered[], given: Given) => Promise<unknown>;
type End = { readonly end: NonNullable<Run['end']>; readonly verdict?: Verdict; readonly untilMs?: number; readonly error?: unknown };

/** The user's handler of one subscription in one process, for single messages and for batches. It follows the steps of each message. */
export function handlerOf(world: Handling, { machine, firestore }: Host, place: number, subscriber: Subscriber, reply?: Reply) {
  const { plan, seen, stepsDone, sinceMs, isTroubled, tell } = world;
  const dice = world.diceOf(`handler of ${subscriber.name} in ${machine.name}`);
  const mayStop = handlerStops(world, { machine, place }, dice);

  const stepOf = (run: Run): Step | undefined =>
    plan.items.find(({ id }) => id === run.id)?.steps[subscriber.name]?.[stepsDone.filter(isOf(run)).length];

  /** One bad message fails its whole batch. */
  const followSteps = (call: readonly Run[]): End | undefined => {
    const steps = call.flatMap((run) => [stepOf(run)].flatMap((step) => (step ? [{ run, step }] : [])));
    const { run, step } = steps.find((one) => one.step.kind !== 'wait') ?? steps[0] ?? {};
    if (!run || !step) return undefined;
    if (step.kind === 'deadLetter')
      return { end: call.length > 1 ? 'split' : 'deadLetter', verdict: machine.library.deadLetter('refused', 'by the plan') };
    if (step.kind === 'fail' && call.length > 1) return { end: 'split' };
    if (step.kind === 'wait' || !step.repeats) stepsDone.push(run);
    if (step.kind === 'fail') return { end: 'failed' };
    const untilMs = sinceMs() + step.ms;
    return { end: 'waits', untilMs, verdict: machine.library.retry(step.by === 'at' ? { at: startMs + untilMs } : { delayMs: step.ms }) };
  };

  const handle = async (call: readonly Run[], messages: readonly Delivered[], given: Given): Promise<End> => {
    const { signal, transaction } = given;
    const isSlow = isTroubled() && dice.strikes('slow handler', plan.handler.slow / 2);
    await pause(machine.system.clock, dice.below(isSlow ? plan.handler.slowMs : 500));
    try {
      if (reply) await reply(messages, given);
    } catch (error) {
      return { end: 'interrupted', error };
    }
    await mayStop('before its effect');
    if (signal.aborted) return { end: 'interrupted' };
    const end = followSteps(call);
    if (end) return end;
    for (const run of call) {
      const index = seen.runs.indexOf(run);
      if (transaction) transaction.set(firestore.doc(`${effectsCollection}/${index}`), { index });
      else seen.effects.push({ ...run, atMs: sinceMs() });
    }
    await mayStop('after its effect');
    return { end: 'returned' };
  };

  return async (messages: Delivered | readonly Delivered[], given: Given): Promise<Verdict | undefined> => {
    const call: Run[] = [];
    const transactionAtMs = given.transaction && Reflect.get(given.transaction, 'beganAtMs') - startMs;
    for (const message of [messages].flat()) {
      const { [attribute.stream]: stream, [attribute.sequence]: seq = '0' } = message.attributes;
      const about = { subscriber, id: message.text(), source: basename(message.subscription), stream, seq: Number(seq) };
      call.push({ ...about, attempt: given.attempt, machine, beganAtMs: sinceMs(), transactionAtMs, call });
    }
    seen.runs.push(...call);
    const say = (what: string) => tell(() => `${machine.name}: ${subscriber.name}, ${call.map(({ id }) => id).join(' and ')}: ${what}`);
    say(`attempt ${given.attempt} begins`);
    const { verdict, error, ...end } = await handle(call, [messages].flat(), given);
    for (const run of call) Object.assign(run, end, { endedAtMs: sinceMs() });
    say(end.untilMs === undefined ? end.end : `waits until ${end.untilMs / 1_000} s`);
    if (verdict || end.end === 'returned') return verdict;
    throw end.end === 'interrupted' ? (error ?? given.signal.reason) : new Error('the handler failed');
  };
}
