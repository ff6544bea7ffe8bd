import { about, type Command, commandsOf, covers, type Outcome } from './outcome.ts';
import { type CommandKind, commandKinds, type Item } from './plan.ts';

type Count = (outcome: Outcome) => number;

const hasEffect = ({ kind, isConfirmed, confirmed }: Command): boolean =>
  ['pause', 'unpause', 'cancelReplay'].includes(kind) ? isConfirmed : confirmed.size > 0;

const effective = (outcome: Outcome, ...kinds: readonly CommandKind[]) =>
  commandsOf(outcome, ...kinds).filter(hasEffect);

const during =
  (state: 'isPaused' | 'isReplaying', ...kinds: readonly CommandKind[]): Count =>
  (outcome) =>
    effective(outcome, ...kinds).filter(
      ({ beganAtMs }) => outcome.standings.findLast(({ atMs }) => atMs < beganAtMs)?.[state],
    ).length;

const deathsOf = ({ letters }: Outcome, { id }: Item) =>
  about(letters, id).filter(({ state }) => state === 'dead');

const items =
  (holds: (outcome: Outcome, item: Item) => boolean): Count =>
  (outcome) =>
    outcome.plan.items.filter((item) => holds(outcome, item)).length;

/** The start times of the replays that covered a message after it had become a dead letter. */
const replaysOfLetter = (outcome: Outcome, item: Item): number[] =>
  outcome.replays
    .filter((replay) => covers(outcome, replay, item))
    .map(({ atMs }) => atMs)
    .filter((atMs) => deathsOf(outcome, item).some((death) => death.atMs < atMs));

const isLetterReplayed = (outcome: Outcome, item: Item): boolean =>
  replaysOfLetter(outcome, item).some((atMs) =>
    about(outcome.effects, item.id).some(({ beganAtMs }) => beganAtMs > atMs),
  );

const letters = (reason: string): Count =>
  items((outcome, item) => deathsOf(outcome, item).some((death) => death.reason === reason));

/**
 * The situations that the runs must produce, so that no guarantee holds only because it was never
 * tested.
 */
export const situations: Readonly<Record<string, Count>> = {
  ...Object.fromEntries(
    commandKinds.flatMap((kind): [string, Count][] => [
      [`the command ${kind} succeeds`, (outcome) => effective(outcome, kind).length],
      [
        `the command ${kind} is killed`,
        (outcome) => commandsOf(outcome, kind).filter(({ end }) => end === 'killed').length,
      ],
    ]),
  ),
  'a command begins while another runs': ({ commands }) =>
    commands.filter(({ beganAtMs }, index) =>
      commands.slice(0, index).some(({ endedAtMs }) => endedAtMs > beganAtMs),
    ).length,
  'the operator only follows the advice': ({ commands }) =>
    Number(commands.length > 0 && commands.every(({ advice }) => advice)),
  'the operator retries a dead letter after a warning about the order': (outcome) =>
    effective(outcome, 'retry').filter(({ advice }) => advice?.letter?.outOfOrder).length,
  'the operator runs the replay that the advice names': (outcome) =>
    effective(outcome, 'replay').filter(({ advice }) => advice?.letter).length,
  'a dead letter is retried during a replay': during('isReplaying', 'retry'),
  'a dead letter is redriven during a replay': during('isReplaying', 'redrive'),
  'a message is discarded or erased during a replay': during('isReplaying', 'discard', 'erase'),
  'a message is skipped during a replay': during('isReplaying', 'skip'),
  'a stream is replayed during the replay of its subscription': during(
    'isReplaying',
    'replayStream',
  ),
  'a replay replaces another': during('isReplaying', 'replay'),
  'a running replay is cancelled': during('isReplaying', 'cancelReplay'),
  'a dead letter is retried or redriven during a pause': during('isPaused', 'retry', 'redrive'),
  'a replay begins during a pause': during('isPaused', 'replay', 'replayStream'),
  'a replay covers a dead letter in a stream, which then commits': items(
    (outcome, item) => !!item.stream && isLetterReplayed(outcome, item),
  ),
  'a replay covers a dead letter with an ordering key, which then commits': items(
    (outcome, item) => !!item.orderingKey && isLetterReplayed(outcome, item),
  ),
  'a replay covers a plain dead letter, which then commits': items(
    (outcome, item) => !item.stream && !item.orderingKey && isLetterReplayed(outcome, item),
  ),
  'a dead letter fails again after a replay': items((outcome, item) =>
    replaysOfLetter(outcome, item).some((atMs) =>
      deathsOf(outcome, item).some((death) => death.atMs > atMs && death.reason !== 'conflict'),
    ),
  ),
  'a handled message fails in a replay': items((outcome, item) =>
    deathsOf(outcome, item).some(
      ({ atMs, reason }) =>
        reason !== 'conflict' &&
        about(outcome.effects, item.id).some((commit) => commit.atMs < atMs),
    ),
  ),
  'a message fails its schema': letters('malformed'),
  'a message conflicts with a handled key': letters('conflict'),
  'a message that the dead-letter policy has removed is imported': letters('deliveries'),
};
