import { countThatFits, destinationOf } from '../../shared/outbox/publishing.ts';
import type { Prepared } from '../context/prepare.ts';

/** Straight to the topic, through the stream's sequencer, or through the delay ledger. */
export type Route = 'atOnce' | 'numbered' | 'later';

/**
 * Messages of one call that take one route together. `queues` names what they must not overtake:
 * streams, ordering keys and delay ids.
 */
type PublishStep = {
  readonly route: Route;
  readonly group: readonly Prepared[];
  readonly queues: readonly unknown[];
  readonly pipeline: string | undefined;
};

/**
 * A delayed message takes up to four writes in a transaction, and a commit holds 500 writes in older clients and 10
 * MiB (`docs/internals/facts.md` B.8).
 */
export const transactionLimits = { items: 100, bytes: 4_000_000 };

/**
 * Splits the messages of a call into steps. When a stream switches between delayed and other
 * messages, a new step begins.
 */
export function publishStepsOf(messages: readonly Prepared[]): PublishStep[] {
  if (messages.length > 0 && messages.every((one) => !one.delay && queuesOf(one).length === 0))
    return [{ route: 'atOnce', group: messages, queues: [], pipeline: undefined }];
  // Even phases hold the messages that are not delayed, odd ones the delayed messages of all
  // streams.
  const phases: Prepared[][] = [[], []];
  const phaseOfQueue = new Map<string, number>();
  for (const one of messages) {
    const queues = queuesOf(one);
    const last = Math.max(0, ...queues.map((name) => phaseOfQueue.get(name) ?? 0));
    // Protection: a delayed message keeps its place in a list.
    const phase = (last % 2 === 1) === (one.delay !== undefined) ? last : last + 1;
    for (const name of queues) phaseOfQueue.set(name, phase);
    phases[phase] ??= [];
    phases[phase].push(one);
  }
  const call = Symbol('the transactions of one call');
  return phases.flatMap((phase, index) =>
    index % 2 === 0 ? immediateSteps(phase) : delayedSteps(phase, call),
  );
}

/** The first is the message's pipeline. Only its stream orders a delayed message. */
function queuesOf({ unnumbered, delay }: Prepared): string[] {
  const queues = unnumbered.stream === '' ? [] : [`stream ${unnumbered.stream}`];
  if (!delay && unnumbered.message.orderingKey !== undefined)
    queues.push(`ordering key ${destinationOf(unnumbered)}`);
  return queues;
}

/** A message joins the last step of its pipeline, unless a later step has its ordering key. */
function immediateSteps(messages: readonly Prepared[]): PublishStep[] {
  const steps: { pipeline: string | undefined; group: Prepared[]; queues: Set<string> }[] = [];
  const lastOfPipeline = new Map<string | undefined, number>();
  const lastOfQueue = new Map<string, number>();
  for (const one of messages) {
    const queues = queuesOf(one);
    const [pipeline] = queues;
    const last = lastOfPipeline.get(pipeline);
    const index =
      last !== undefined && queues.every((name) => (lastOfQueue.get(name) ?? 0) <= last)
        ? last
        : steps.length;
    const step = steps[index] ?? { pipeline, group: [], queues: new Set() };
    steps[index] = step;
    step.group.push(one);
    lastOfPipeline.set(pipeline, index);
    for (const name of queues) {
      step.queues.add(name);
      lastOfQueue.set(name, index);
    }
  }
  return steps.map((step) => ({
    ...step,
    route: step.group[0]?.unnumbered.stream ? 'numbered' : 'atOnce',
    queues: [...step.queues],
  }));
}

function delayedSteps(messages: readonly Prepared[], call: symbol): PublishStep[] {
  const steps: PublishStep[] = [];
  for (let from = 0; from < messages.length;) {
    const next = messages.slice(from, from + transactionLimits.items);
    const count = countThatFits(
      next,
      ({ unnumbered }) => unnumbered.message,
      transactionLimits.bytes,
    );
    const group = next.slice(0, count);
    const queues = [
      call,
      ...group.flatMap(queuesOf),
      ...group.map(({ delay }) => `id ${delay?.id}`),
    ];
    steps.push({ route: 'later', group, queues, pipeline: undefined });
    from += count;
  }
  return steps;
}
