import { excused } from '../../checks/exceptions.ts';
import { type Checked, each, together } from '../../checks/guarantee.ts';
import type { Machine } from '../../engine/machine.ts';
import { startMs } from '../basic/plan.ts';
import { wasTroubled } from '../retries/outcome.ts';
import { knownAtMs } from './commits.ts';
import {
  about,
  type Commit,
  commandsOf,
  covers,
  type Look,
  lettersAt,
  mayBeRemoved,
  type Outcome,
  type ShownLetter,
} from './outcome.ts';
import type { Item } from './plan.ts';

/** The writes that follow a commit take up to this long in a process without faults. */
const settledMs = 2_000;
/** The calls that store, mark or close a dead letter begin within this time of each other. */
const callsMs = 10_000;

/** Without a transaction, a fault can keep a worker from recording an effect (docs/guarantees.md). */
const isSettled = ({ plan }: Outcome, look: Look, { atMs, beganAtMs, machine }: Commit): boolean =>
  look.atMs - atMs >= settledMs &&
  (plan.setup.transaction ||
    !excused('unrecordedEffect', wasTroubled(machine, beganAtMs, look.atMs)));

const commitsBy = ({ effects }: Outcome, id: string, atMs: number): Commit[] =>
  about(effects, id).filter((commit) => commit.atMs <= atMs);

/** Whether a message has committed, and has not become a dead letter in a later replay. */
function isHandled(outcome: Outcome, look: Look, item: Item): boolean {
  const commit = commitsBy(outcome, item.id, look.atMs).at(-1);
  if (!commit || !isSettled(outcome, look, commit)) return false;
  const deaths = about(outcome.letters, item.id).filter(
    ({ state, atMs }) => state === 'dead' && atMs <= look.atMs,
  );
  return !outcome.replays.some(
    (replay) =>
      covers(outcome, replay, item) &&
      knownAtMs(replay) >= commit.claimedAtMs &&
      deaths.some(({ atMs }) => atMs >= Math.max(replay.atMs, commit.atMs)),
  );
}

/**
 * The dead letter of a handled message can stay listed if it was imported, or if a worker was
 * killed, was frozen or could not reach the database (docs/reference/failures.md).
 */
function mayStayListed(
  outcome: Outcome,
  look: Look,
  { letterId, id, reason }: ShownLetter,
): boolean {
  const changes = outcome.letters.filter(
    (one) => one.letterId === letterId && one.atMs <= look.atMs,
  );
  const isAround = (atMs: number, machine: Machine) =>
    wasTroubled(machine, atMs - callsMs, atMs + callsMs) ||
    machine.thaws.some((thawMs) => Math.abs(thawMs - startMs - atMs) <= callsMs);
  // An import looks whether the message is handled before it stores the dead letter.
  const checkedAtMs = (storedAtMs: number) =>
    commandsOf(outcome, 'import').find(
      ({ beganAtMs, endedAtMs }) => beganAtMs <= storedAtMs && storedAtMs <= endedAtMs,
    )?.beganAtMs ?? storedAtMs;
  return commitsBy(outcome, id, look.atMs).some(
    (commit) =>
      excused(
        'importedLetterStays',
        reason === 'deliveries' && changes.some(({ atMs }) => checkedAtMs(atMs) <= commit.atMs),
      ) ||
      excused('letterNotClosed', isAround(commit.atMs, commit.machine)) ||
      excused(
        'letterStoredLate',
        changes.some(({ atMs }) => outcome.machines.some((machine) => isAround(atMs, machine))),
      ),
  );
}

/** A `conflict` stays open beside the handled key (docs/retries-and-dead-letters.md). */
function offersNoHandledMessage(outcome: Outcome, look: Look): Checked {
  return each(look.letters, (letter) => {
    const { letterId, id, reason } = letter;
    const item = outcome.plan.items.find((one) => one.id === id);
    if (reason === 'conflict' || !item || !isHandled(outcome, look, item)) return false;
    const isAdvised = look.messages.some(
      ({ diagnosis }) => diagnosis.action === 'retry' && diagnosis.deadLetter?.id === letterId,
    );
    if (!isAdvised && mayStayListed(outcome, look, letter)) return false;
    return `at ${look.atMs} ms, the handled message ${id} is ${isAdvised ? 'advised' : 'listed'} for a retry (${reason})`;
  });
}

/** @returns the reason why a message must not be reported as done, if there is one */
function whyUnfinished(outcome: Outcome, look: Look, item: Item): 'dead' | 'waiting' | undefined {
  const { id } = item;
  if (mayBeRemoved(outcome, id, look.atMs)) return undefined;
  const isCommitted = commitsBy(outcome, id, look.atMs).length > 0;
  const letters = about(lettersAt(outcome, look.atMs), id);
  if (letters.some(({ state }) => state === 'dead') && !isCommitted) return 'dead';
  const isAccepted = (outcome.accepted.get(id) ?? Number.POSITIVE_INFINITY) <= look.atMs;
  return isAccepted && !isCommitted ? 'waiting' : undefined;
}

const callsNoUnfinishedMessageDone = (outcome: Outcome, look: Look): Checked =>
  each(look.messages, ({ key, diagnosis: { cause } }) => {
    if (cause !== 'done' && cause !== 'cancelled') return false;
    // A view shows a key, which two conflicting messages share.
    const whys = outcome.plan.items
      .filter((item) => item.key === key)
      .map((item) => whyUnfinished(outcome, look, item));
    const why = whys.includes('dead') ? 'dead' : whys.every(Boolean) && 'waiting';
    return why && `at ${look.atMs} ms, the ${why} message ${key} is called ${cause}`;
  });

const callsNoUnfinishedStreamDone = (outcome: Outcome, look: Look): Checked =>
  each(look.streams, ({ stream, diagnosis, squares }) => {
    for (const item of outcome.plan.items.filter((one) => one.stream === stream)) {
      const why = whyUnfinished(outcome, look, item);
      const isNamed = diagnosis.deadLetters?.rows.some(({ key }) => key === item.key);
      if (why === 'dead' && diagnosis.cause === 'done' && !isNamed)
        return `at ${look.atMs} ms, stream ${stream} is called done, although ${item.id} is dead`;
      const seqs = about(outcome.published, item.id).map(({ seq }) => seq);
      if (why && squares.some(({ seq, state }) => state === 'done' && seqs.includes(seq)))
        return `at ${look.atMs} ms, stream ${stream} shows the ${why} message ${item.id} as done`;
    }
    return false;
  });

/** Each run reports a repeated violation only once. */
export function viewsAreTrue(outcome: Outcome): Checked {
  const { tests, broken } = together(
    ...outcome.looks.flatMap((look) => [
      offersNoHandledMessage(outcome, look),
      callsNoUnfinishedMessageDone(outcome, look),
      callsNoUnfinishedStreamDone(outcome, look),
    ]),
  );
  const faults = Map.groupBy(broken, (text) => text.replace(/^at \d+ ms/, ''));
  return { tests, broken: [...faults.values()].flatMap((texts) => texts.slice(0, 1)) };
}
