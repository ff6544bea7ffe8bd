import { thorough } from '../../../../src/operator/diagnosis/read-problems.ts';
import type { Operator } from '../../../../src/operator/operator.ts';
import type { Diagnosis } from '../../../../src/shared/core/diagnosis.ts';
import type { Clock } from '../../../../src/shared/core/ports.ts';
import { recordIdOfCopy } from '../../../../src/shared/failures/dead-letters/copies.ts';
import { selectionOf } from '../../../../src/shared/failures/dead-letters/filter.ts';
import type { Machine } from '../../engine/machine.ts';
import { operatorOn } from '../../toolkit/library.ts';
import { subscriptionName } from '../outage/plan.ts';
import { connectTo } from '../outage/service.ts';
import { idIn, type Look } from './outcome.ts';
import type { World } from './run.ts';

/**
 * An operator whose reads are instant and never fail, so that a view and the true state are from
 * the same moment.
 */
export function observerOf(world: World): Operator {
  const { system, ...plain } = world.startMachine('observer', 0, false);
  const clock: Clock = {
    ...system.clock,
    afterTurn: (run) => queueMicrotask(run),
    // Time stands still during a view, so the pauses in which `status` watches a backlog end at once.
    after(delayMs, run) {
      if (!thorough.pausesMs?.includes(delayMs)) return system.clock.after(delayMs, run);
      queueMicrotask(run);
      return () => {};
    },
  };
  const machine: Machine = {
    ...plain,
    system: { ...system, clock },
    call: async (_, apply) => apply(),
    here: (run) => run(),
    reach: (port) => port,
  };
  return operatorOn(machine.library, connectTo(world, machine, false).runtime);
}

/** Runs `message KEY` for each key, `streams status` for each stream, and `dead-letters list` and `show`. */
export async function look(world: World, observer: Operator): Promise<Look> {
  const reports = await observer.reports();
  const messages: Look['messages'][number][] = [];
  for (const key of new Set(world.plan.items.map((item) => item.key))) {
    const { lives } = await reports.message(key, undefined, { consumer: subscriptionName });
    messages.push(...lives.map(({ diagnosis }) => ({ key, diagnosis })));
  }
  const streams = await Promise.all(
    world.streams.map((one) => reports.stream(subscriptionName, one)),
  );
  const letters: Look['letters'][number][] = [];
  for await (const { id, reason, message } of observer.deadLetters.list(selectionOf('list', {}))) {
    const { outOfOrder } = (await observer.deadLetters.get(id)) ?? {};
    letters.push({ letterId: id, id: idIn(message.data), reason, outOfOrder });
  }
  const seen = { atMs: world.sinceMs(), messages, streams, letters };
  world.seen.looks.push(seen);
  return seen;
}

/** Something that `status` reports. */
export type Finding =
  | { readonly kind: 'paused' | 'replaying' | 'lettersOnTopic' | 'letters' | 'retriedLetters' }
  | {
      readonly kind: 'problem';
      readonly stream?: string;
      readonly key?: string;
      readonly diagnosis: Diagnosis;
    };

export async function readFindings(world: World, observer: Operator): Promise<Finding[]> {
  const { problems, letters, standing } = await observer.attention({ hasPubsub: false });
  const isFound = {
    paused: standing.pauses.length > 0,
    replaying: standing.replays.some(({ state }) => state === 'running'),
    lettersOnTopic: world.letters.peek().some(({ message }) => !recordIdOfCopy(message.attributes)),
    letters: (letters?.groups.length ?? 0) > 0,
    retriedLetters: (letters?.retrying.count ?? 0) > 0,
  };
  return [
    ...(Object.keys(isFound) as (keyof typeof isFound)[]).flatMap((kind) =>
      isFound[kind] ? { kind } : [],
    ),
    ...problems.groups.flatMap((group) =>
      group.problems.map((problem) => ({ ...problem, kind: 'problem' as const })),
    ),
  ];
}

export const textOf = (finding: Finding): string =>
  finding.kind === 'problem'
    ? `${finding.stream ?? finding.key}: ${finding.diagnosis.summary}`
    : finding.kind;
