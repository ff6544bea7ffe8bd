import { formatInstant } from '../../shared/core/diagnosis.ts';
import { quoted } from '../../shared/core/quoted.ts';
import type { EndedReplay, Replay } from '../../shared/fifo/directives/decide.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';

/** What the tools say about the replay of a subscription. */
export type ReplayVerdict = {
  readonly subscription: string;
  readonly consumer: string;
  readonly state: 'running' | EndedReplay['result'];
  /** When the replay was requested, or when it ended. */
  readonly sinceMs: number;
  readonly summary: string;
  readonly advice: readonly string[];
};

const shownForMs = 86_400_000;

/** The words of the command after the program's name. */
export const cancelReplayWords = (subscription: string): string =>
  `subscriptions replay ${quoted(subscription)} --cancel`;

/** A stored replay may lack `hasMessages`. No worker reports on such a replay, or removes it. */
const isLeftOver = ({ hasMessages, progressMs, atMs }: Replay, nowMs: number): boolean =>
  hasMessages === undefined && nowMs - (progressMs ?? atMs) >= shownForMs;

/** A running replay, or a replay that ended in the last day. */
export function decideReplay(
  { name, consumer, replay, endedReplay, pausedSinceMs }: RegisteredSubscription,
  nowMs: number,
): ReplayVerdict | undefined {
  const owner = { subscription: name || consumer, consumer };
  if (replay && !isLeftOver(replay, nowMs))
    return {
      ...owner,
      state: 'running',
      sinceMs: replay.atMs,
      summary: `a replay of the messages from ${formatInstant(replay.fromMs)} on has been running since ${formatInstant(replay.atMs)}`,
      advice: [
        ...(pausedSinceMs === undefined
          ? []
          : ['The replay waits until the subscription is resumed.']),
        ...(replay.hasMessages === false ? ['No worker has reported a replayed message yet.'] : []),
        ...(replay.hasMessages && replay.progressMs
          ? [`A worker last reported progress at ${formatInstant(replay.progressMs)}.`]
          : []),
        'In each stream, new messages wait until Pub/Sub has redelivered the replayed messages.',
        'The replay ends by itself about 12 minutes after its last message. To cancel it:',
      ],
    };
  if (!endedReplay || nowMs - endedReplay.endedMs >= shownForMs) return undefined;
  const { result: state, fromMs, endedMs: sinceMs } = endedReplay;
  const [from, end] = [formatInstant(fromMs), formatInstant(sinceMs)];
  const summaries = {
    finished: `the replay of the messages from ${from} on finished at ${end}`,
    cancelled: `the replay of the messages from ${from} on was cancelled at ${end}`,
    empty: `the replay ended at ${end}, and Pub/Sub redelivered no message from ${from} on`,
  };
  const advice =
    state === 'empty'
      ? [
          'Nothing was handled again, and the streams continue. Pub/Sub can redeliver only the messages that it retained at that time.',
        ]
      : [];
  return { ...owner, state, sinceMs, summary: summaries[state], advice };
}

/** A replay that has finished or was cancelled is only mentioned. */
export const deservesWarning = ({ state }: ReplayVerdict): boolean =>
  state === 'running' || state === 'empty';

/** For the table of subscriptions. */
export const replayLabels: Readonly<Record<ReplayVerdict['state'], string>> = {
  running: 'replaying',
  finished: 'replay finished',
  cancelled: 'replay cancelled',
  empty: 'replay found nothing',
};
