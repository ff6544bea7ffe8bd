import { fitting, placeOf } from '../shared/outbox/publishing.ts';
import type { Prepared } from './prepare.ts';

/** Straight to the topic, through the stream's sequencer, or through the delay ledger. */
export type Route = 'atOnce' | 'numbered' | 'later';

/** Messages of one call that take one route together. `queues` names what they must not overtake: streams, ordering keys and delay ids. */
export type PublishStep = { readonly route: Route; readonly group: readonly Prepared[]; readonly queues: readonly unknown[] };

/** A delayed message takes up to four writes, and a commit holds 500 writes in older clients and 10 MiB (`docs/facts.md` B.8). */
const transactionMessages = 100;
const transactionBytes = 4_000_000;

/** Splits the messages of a call into steps. Where a stream changes between delayed and other messages, a new step begins. */
export function stepsOf(messages: readonly Prepared[]): PublishStep[] {
  // Even phases hold the messages that are not delayed, odd ones the delayed messages of all streams.
  const phases: Prepared[][] = [[], []];
  const phaseOfStream = new Map<string, number>();
  for (const one of messages) {
    const { stream } = one.unnumbered;
    const last = phaseOfStream.get(stream) ?? 0;
    const phase = (last % 2 === 1) === (one.delay !== undefined) ? last : last + 1;
    if (stream !== '') phaseOfStream.set(stream, phase);
    phases[phase] ??= [];
    phases[phase].push(one);
  }
  const call = Symbol('the transactions of one call');
  return phases.flatMap((phase, index) => (index % 2 === 0 ? immediateSteps(phase) : delayedSteps(phase, call)));
}

function queueOf({ unnumbered }: Prepared): string | undefined {
  if (unnumbered.stream !== '') return `stream ${unnumbered.stream}`;
  return unnumbered.message.orderingKey === undefined ? undefined : `ordering key ${placeOf(unnumbered)}`;
}

const immediateSteps = (messages: readonly Prepared[]): PublishStep[] =>
  [...Map.groupBy(messages, queueOf)].map(([queue, group]) => ({
    route: group[0]?.unnumbered.stream ? 'numbered' : 'atOnce',
    group,
    queues: queue === undefined ? [] : [queue],
  }));

function delayedSteps(messages: readonly Prepared[], call: symbol): PublishStep[] {
  const steps: PublishStep[] = [];
  for (let from = 0; from < messages.length; ) {
    const next = messages.slice(from, from + transactionMessages);
    const count = fitting(next, ({ unnumbered }) => unnumbered.message, transactionBytes);
    const group = next.slice(0, count);
    const streams = group.filter(({ unnumbered }) => unnumbered.stream !== '').map(queueOf);
    steps.push({ route: 'later', group, queues: [call, ...streams, ...group.map(({ delay }) => `id ${delay?.id}`)] });
    from += count;
  }
  return steps;
}
