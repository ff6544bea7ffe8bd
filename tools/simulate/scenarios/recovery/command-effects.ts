import { excused } from '../../checks/exceptions.ts';
import { type Checked, each } from '../../checks/guarantee.ts';
import { isCalm } from '../../engine/fault-plan.ts';
import { effectiveMs, keptStaleCopy, mayNotHaveKnown } from '../outage/guarantees.ts';
import { wasTroubled } from '../retries/outcome.ts';
import {
  about,
  type Command,
  type Commit,
  commandsOf,
  type LetterChange,
  mayBeRemoved,
  type Outcome,
  type Standing,
  sharingKey,
} from './outcome.ts';
import type { CommandKind } from './plan.ts';

/** @returns a description of the effect that a successful command failed to have, if any */
type Check = (outcome: Outcome, command: Command) => string | false | undefined;
type MessageCheck = (outcome: Outcome, command: Command, id: string) => string | false;

const never = Number.POSITIVE_INFINITY;

const eachMessage =
  (check: MessageCheck): Check =>
  (outcome, command) =>
    [...command.confirmed]
      .filter(Boolean)
      .map((id) => check(outcome, command, id))
      .find(Boolean);

const all =
  (...checks: readonly Check[]): Check =>
  (outcome, command) =>
    checks.map((check) => check(outcome, command)).find(Boolean);

/** The directives that were in force at some time during a command. */
function standingsDuring({ standings }: Outcome, { beganAtMs, endedAtMs }: Command): Standing[] {
  const initial = { atMs: 0, isPaused: false, isReplaying: false };
  const before = standings.findLast(({ atMs }) => atMs < beganAtMs) ?? initial;
  return [before, ...standings.filter(({ atMs }) => atMs >= beganAtMs && atMs <= endedAtMs)];
}

const stores =
  (what: string, holds: (standing: Standing) => boolean): Check =>
  (outcome, command) =>
    command.isConfirmed &&
    !standingsDuring(outcome, command).some(holds) &&
    `the subscription was not ${what}`;

/** "Within ten seconds, no worker that uses this database starts a handler" (docs/recover-from-a-bad-deployment.md). */
const stopsHandlers: Check = ({ standings, runs }, { isConfirmed, beganAtMs, endedAtMs }) => {
  const resumedAtMs =
    standings.find(({ atMs, isPaused }) => atMs >= beganAtMs && !isPaused)?.atMs ?? never;
  const run = runs.find(
    (one) =>
      one.beganAtMs > endedAtMs + effectiveMs &&
      one.beganAtMs < resumedAtMs &&
      !mayNotHaveKnown(one),
  );
  return isConfirmed && run && `${run.id} began at ${run.beganAtMs} ms`;
};

const attemptsSince = ({ attempts }: Outcome, id: string, fromMs: number) =>
  about(attempts, id).filter(({ beganAtMs }) => beganAtMs >= fromMs);

/** Whether another command has affected a message, and may have done so after this command. */
const isOverruled = (
  outcome: Outcome,
  { beganAtMs }: Command,
  id: string,
  ...kinds: CommandKind[]
) =>
  mayBeRemoved(outcome, id) ||
  excused(
    'overruledCommand',
    commandsOf(outcome, ...kinds).some(
      ({ targets, endedAtMs, end }) =>
        targets.has(id) && (endedAtMs >= beganAtMs || end !== 'done'),
    ),
  );

/** "A message that has been handled in the meantime … does not run again" (docs/retries-and-dead-letters.md). */
const isKeyHandled = (outcome: Outcome, id: string, byMs: number): boolean =>
  outcome.effects.some(
    (commit) => commit.atMs <= byMs && sharingKey(outcome, id).includes(commit.id),
  );

/** While a command is slow, another command may hold the dead letter and then leave it as it was. */
function releaseBy({ endedAtMs }: Command, changes: readonly LetterChange[]): number {
  const isGivenBack = ({ state, letterId }: LetterChange, index: number) => {
    const [next, later] = changes.slice(index + 1).filter((one) => one.letterId === letterId);
    const isReleasedAgain = later && later.state !== 'dead' && later.atMs <= endedAtMs;
    return state === 'held' && next?.state === 'dead' && isReleasedAgain;
  };
  return changes.findIndex((one, index) => one.state !== 'dead' && !isGivenBack(one, index));
}

/** A duplicate can store another dead letter of the message while a retry is still waiting. */
function endOfRetry(changes: readonly LetterChange[], released: number): LetterChange | undefined {
  const retry = changes[released];
  if (retry?.state !== 'retrying') return undefined;
  const isEnd = ({ letterId, state }: LetterChange) =>
    letterId === retry.letterId && state !== 'retrying';
  return changes.slice(released).find(isEnd);
}

/** The message gets an attempt before it becomes a dead letter again. */
const runsAgain: MessageCheck = (outcome, command, id) => {
  const changes = about(outcome.letters, id).filter(({ atMs }) => atMs >= command.beganAtMs);
  const released = releaseBy(command, changes);
  const end = endOfRetry(changes, released);
  // A duplicate that was a conflict before the command accepted it is not the republished message.
  const isOfDuplicate = ({ reason, publishedAtMs }: LetterChange) =>
    !end && reason === 'conflict' && publishedAtMs < command.beganAtMs;
  const death = [end, ...changes.slice(released + 1)].find(
    (one) => one?.state === 'dead' && !isOfDuplicate(one),
  );
  const untilMs = Math.max(death?.atMs ?? never, command.endedAtMs, end?.atMs ?? 0);
  if (attemptsSince(outcome, id, command.beganAtMs).some(({ beganAtMs }) => beganAtMs <= untilMs))
    return false;
  const isDuplicate =
    changes[released]?.reason === 'conflict'
      ? about(outcome.effects, id).some(({ atMs }) => atMs <= untilMs)
      : isKeyHandled(outcome, id, untilMs);
  if (isDuplicate || isOverruled(outcome, command, id, 'skip')) return false;
  // The message was published, but no worker ran, and the platform used up its delivery attempts.
  const { delivery, deployments } = outcome.plan.setup;
  const isDown = deployments.some(
    ({ atMs, downMs }) => atMs <= command.endedAtMs && command.endedAtMs < atMs + downMs,
  );
  if (death?.reason === 'deliveries' && delivery !== 'pull' && isDown) return false;
  // A worker of the previous release does not find the record of an accepted conflict (docs/internals/formats.md).
  if (
    death?.reason === 'conflict' &&
    command.kind === 'redrive' &&
    excused('conflictInPreviousRelease', outcome.plan.release !== undefined)
  )
    return false;
  // A skip may name the sequence number that a redrive assigns afterwards.
  if (excused('skipOfRedrivenNumber', death?.reason === 'skipped')) return false;
  // A claim counts without a run if its process dies, or a write of that process fails.
  if (
    death &&
    excused(
      'retryWithoutRun',
      outcome.machines.some((machine) => wasTroubled(machine, command.beganAtMs, untilMs)),
    ) &&
    !isCalm(outcome.plan)
  )
    return false;
  return `${id} got no attempt${death ? ` before it became a dead letter again (${death.reason})` : ''}`;
};

/** The command cannot tell a waiting message from the other messages of its key. */
const retriesKey: Check = (outcome, command) =>
  command.isConfirmed &&
  [...command.confirmed].every((id) => runsAgain(outcome, command, id)) &&
  'no message of the key got an attempt';

const becomesLetter: MessageCheck = (outcome, command, id) =>
  !about(outcome.letters, id).some(({ atMs }) => atMs >= command.beganAtMs) &&
  !isKeyHandled(outcome, id, never) &&
  !mayBeRemoved(outcome, id) &&
  `${id} did not become a dead letter`;

/** An import leaves out handled and erased messages (docs/reference/failures.md). */
const isStored: MessageCheck = (outcome, { endedAtMs }, id) =>
  !about(outcome.letters, id).some(({ atMs }) => atMs <= endedAtMs) &&
  !isKeyHandled(outcome, id, endedAtMs) &&
  !mayBeRemoved(outcome, id) &&
  `${id} has no stored dead letter`;

/** "A new publish under the same key still runs" (docs/retries-and-dead-letters.md), and so does a republished copy. */
const staysRemoved: MessageCheck = (outcome, command, id) => {
  const [first, ...copies] = about(outcome.published, id);
  const isEarlier = (outcome.accepted.get(id) ?? never) < command.beganAtMs - 2_000;
  if (!first || !isEarlier || copies.length > 0) return false;
  const fromMs = command.endedAtMs + effectiveMs;
  const isLeftOpen = (letterId: string) =>
    command.kind === 'discard' &&
    about(outcome.letters, id).findLast(
      (one) => one.letterId === letterId && one.atMs <= command.endedAtMs,
    )?.state === 'dead';
  const death = about(outcome.letters, id).find(
    ({ state, atMs, letterId }) =>
      state === 'dead' && atMs > fromMs && !excused('discardOfOneLetter', isLeftOpen(letterId)),
  );
  if (death)
    return (
      !outcome.machines.some((machine) => mayNotHaveKnown({ machine, beganAtMs: death.atMs })) &&
      `${id} became a dead letter again at ${death.atMs} ms`
    );
  // A copy that arrives before the command is in effect stores the dead letter again. A later
  // command can overrule it by retrying that dead letter.
  const { atMs: untilMs = never } =
    about(outcome.letters, id).find(
      ({ state, atMs }) => ['retrying', 'held'].includes(state) && atMs > command.endedAtMs,
    ) ?? {};
  const run = about(outcome.runs, id).find(
    (one) => one.beganAtMs > fromMs && one.beganAtMs < untilMs && !mayNotHaveKnown(one),
  );
  return run !== undefined && `${id} ran at ${run.beganAtMs} ms`;
};

/** Without a stream or transaction, a freeze can separate an effect from the end of its run. */
function finishedAtMs({ plan, completions }: Outcome, { id, atMs }: Commit): number {
  const { key, stream } = plan.items.find((item) => item.id === id) ?? {};
  const completion = completions.find((one) => one.key === key && one.atMs >= atMs);
  return stream || plan.setup.transaction ? atMs : (completion?.atMs ?? atMs);
}

/** The messages that were handled before a replay run again, as does the dead letter for which it was advised. */
const isReplayed: MessageCheck = (outcome, command, id) => {
  const { plan, effects } = outcome;
  // A replay reopens only what was finished before its request (docs/internals/protocol.md 11.4).
  const settledMs = command.beganAtMs - plan.setup.leaseMs;
  const isNamed = command.advice?.letter?.id === id;
  const isSettled = (effect: Commit) =>
    effect.atMs < settledMs && finishedAtMs(outcome, effect) < command.beganAtMs;
  if (!isNamed && !about(effects, id).some(isSettled)) return false;
  if (attemptsSince(outcome, id, settledMs).length > 0) return false;
  // The previous release keeps one record for a key, which an accepted conflict replaces.
  const isAccepted = (other: string) =>
    about(outcome.letters, other).some((one) => one.reason === 'conflict' && one.state !== 'dead');
  if (
    plan.release &&
    excused('conflictInPreviousRelease', sharingKey(outcome, id).some(isAccepted))
  )
    return false;
  // A skip can end the search for the first replayed message (docs/recover-from-a-bad-deployment.md).
  const isLeftOut = ({ leftOut, endedAtMs }: Command) =>
    leftOut.has(id) && endedAtMs >= command.beganAtMs;
  if (excused('skipInReplay', commandsOf(outcome, 'skip').some(isLeftOut))) return false;
  const isEnded = commandsOf(outcome, 'cancelReplay', 'replay').some(
    (other) => other !== command && (other.endedAtMs >= command.beganAtMs || other.end !== 'done'),
  );
  return (
    !isEnded &&
    !outcome.machines.some((machine) =>
      keptStaleCopy(machine, command.beganAtMs, command.endedAtMs + effectiveMs),
    ) &&
    !isOverruled(outcome, command, id, 'skip') &&
    `${id} was not replayed${isNamed ? `, as advised for its dead letter (${command.advice?.letter?.reason})` : ''}`
  );
};

const checks: Readonly<Record<CommandKind, Check>> = {
  pause: all(
    stores('paused', ({ isPaused }) => isPaused),
    stopsHandlers,
  ),
  unpause: stores('resumed', ({ isPaused }) => !isPaused),
  cancelReplay: stores('without a replay', ({ isReplaying }) => !isReplaying),
  replay: eachMessage(isReplayed),
  replayStream: eachMessage(isReplayed),
  skip: eachMessage(becomesLetter),
  resume: eachMessage(runsAgain),
  retryNow: retriesKey,
  retry: eachMessage(runsAgain),
  redrive: eachMessage(runsAgain),
  import: eachMessage(isStored),
  discard: eachMessage(staysRemoved),
  erase: eachMessage(staysRemoved),
};

export const successesHaveEffects = (outcome: Outcome): Checked =>
  each(
    outcome.commands.filter(({ isConfirmed, confirmed }) => isConfirmed || confirmed.size > 0),
    (command) => {
      const missing = checks[command.kind](outcome, command);
      return !!missing && `${command.name} (${command.kind}) has reported success, but ${missing}`;
    },
  );
