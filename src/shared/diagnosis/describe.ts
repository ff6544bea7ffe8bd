import { type Cause, type Diagnosis, stateOfCause } from '../core/diagnosis.ts';
import { shortName } from '../core/names.ts';

type Decided = Omit<Diagnosis, 'state' | 'cause' | 'level' | 'summary' | 'advice'>;

/** The result of the diagnosis rules. The additional fields affect only the wording. */
export type Finding = Pick<Diagnosis, 'cause' | 'level'> & {
  readonly [Name in keyof Decided]?: Decided[Name] | undefined;
} & {
  readonly isStream?: boolean;
  /** The next attempt is long overdue. */
  readonly isStalled?: boolean;
  readonly isRepublished?: boolean;
  /** Skip is withheld, because a delay cannot be ruled out. */
  readonly mayBeDelayed?: boolean | undefined;
  readonly lane?: string;
};

/**
 * Adds the state and the words. They do not depend on the time of reading, so every tool prints the
 * same ones.
 */
export function described(finding: Finding): Diagnosis {
  const { isStream, isStalled, isRepublished, mayBeDelayed, lane, ...decided } = finding;
  const subject =
    finding.sequence === undefined ? 'The message' : `Sequence number ${finding.sequence}`;
  const [summary = '', ...advice] = texts[finding.cause](finding, subject).flatMap((text) =>
    text ? [printable(text)] : [],
  );
  const members = Object.entries(decided).filter(([, value]) => value !== undefined);
  return {
    state: stateOfCause[finding.cause],
    summary,
    advice: advice.join(' '),
    otherActions: [],
    ...Object.fromEntries(members),
  } as never;
}

const printable = (text: string): string => text.replace(/[\p{C}\p{Zl}\p{Zp}]/gu, '\ufffd');
const times = (count = 0): string => (count === 1 ? 'once' : `${count} times`);
/** A manually edited timestamp may not be a valid date. */
const instant = (atMs = Number.NaN): string =>
  new Date(atMs).toJSON()?.replace(/\.\d+Z$/, 'Z') ?? 'an unknown time';

const stalled =
  'The next attempt is overdue: check that the service is running, and look for the message among the dead letters.';
const skipping = ({ action, mayBeDelayed }: Finding) =>
  mayBeDelayed
    ? 'It may be a delayed message, so skip is not offered: look for it with delay list, and force a skip only if you know that it is lost.'
    : action === 'skip' &&
      'Skip it to let the stream continue. If it still arrives, it becomes a dead letter.';

/** The summary, then the sentences of the advice. */
const texts: Readonly<
  Record<Cause, (finding: Finding, subject: string) => readonly (string | false | undefined)[]>
> = {
  unknown: () => [
    'This consumer has seen no message of this stream.',
    'Check the names of the stream and the consumer.',
  ],
  done: ({ isStream }) => [
    isStream ? 'Every message of the stream is done.' : 'The message is done.',
  ],
  skipped: () => ['The message was skipped, or is older than this consumer’s start in the stream.'],
  cancelled: (finding, subject) => [
    `${subject} was delayed and then cancelled.`,
    skipping(finding),
  ],
  discarded: () => ['The message was a dead letter, and was discarded or sent again.'],
  running: ({ queue, attempts = 1 }, subject) =>
    queue
      ? [`Queue ${shortName(queue)} is running.`]
      : [`${subject} is running${attempts > 1 ? ` (attempt ${attempts})` : ''}.`],
  'handler-hung': ({ process: processName }, subject) => [
    `${subject} is still running, and its handler may be hung.`,
    `Its process renews the lease, so no other process can run it. If the handler is hung, restart ${processName ?? 'that process'}: the message is then redelivered.`,
  ],
  'process-died': ({ action }, subject) => [
    `${subject} was running when its process died.`,
    `${action ? 'A sweep runs it again' : 'Pub/Sub redelivers it'} once the service is running.`,
  ],
  'handler-failed': ({ attempts, isStalled, action }, subject) => [
    `${subject} failed ${times(attempts)} and is being retried.`,
    isStalled
      ? stalled
      : `Fix the cause; it is retried automatically${action ? ', or you can retry it now' : ''}.`,
  ],
  'retry-requested': ({ deadLetter, dueAtMs, isStalled }, subject) => {
    if (!deadLetter)
      return [
        `${subject} waits for the retry that its handler asked for${dueAtMs ? `, at ${instant(dueAtMs)}` : ''}.`,
        isStalled && stalled,
      ];
    return isStalled
      ? [
          `${subject} is a dead letter whose retry was requested and is overdue.`,
          'Check that its service is running; a push service also needs a scheduled tick. If the retrying count is falling, the service is working through a backlog.',
        ]
      : [
          `${subject} is a dead letter whose retry was requested.`,
          'A running service picks it up; a push service does so on its next tick.',
        ];
  },
  'attempts-exhausted': ({ attempts }, subject) => [
    `${subject} failed ${times(attempts)} and blocks the stream.`,
    'Fix the cause, then retry it. Skipping it makes it a dead letter.',
  ],
  diverted: ({ lane, sequence }) => [
    `The stream is diverted to topic ${shortName(lane)} from sequence number ${sequence} on.`,
    'Fix the cause, then resume the stream. The diverted messages stay on that topic.',
  ],
  'new-epoch': () => [
    'The publisher’s counter was recreated, so sequence numbers start at 1 again.',
    'Wait until the last messages of the old counter are handled, then reset the stream. Old messages that arrive later become dead letters.',
  ],
  'not-due': ({ dueAtMs }, subject) => [`${subject} is delayed until ${instant(dueAtMs)}.`],
  releasing: ({ dueAtMs }, subject) => [
    `${subject} is being released. Its due time is ${instant(dueAtMs)}.`,
  ],
  overdue: ({ action }, subject) => [
    `${subject} is delayed and overdue.`,
    action
      ? 'No worker, tick or relay has published it. One pass of the relay does.'
      : 'Check that the service that releases delayed messages is running, and read its log.',
  ],
  'release-failed': (_, subject) => [
    `${subject} is due, and publishing it failed.`,
    'Check that its topic exists and that the service may publish to it. It is retried automatically.',
  ],
  'queue-stopped': ({ queue, queueState }) => [
    `Queue ${shortName(queue)} is ${queueState}, so its delayed messages are not published.`,
    queueState === 'missing'
      ? 'Create the queue, then repair the delayed messages.'
      : 'Resume the queue.',
  ],
  'queue-purged': (_, subject) => [
    `${subject} is delayed and has no task, so it would never be published.`,
    'Its queue was purged, or its publisher died before it created the task. A repair creates the missing tasks.',
  ],
  unpublished: ({ attempts = 0, level }, subject) => [
    `${subject} is pending in the outbox.`,
    attempts > 0 &&
      `Publishing it failed ${times(attempts)}: check that its topic exists and that the service may publish to it.`,
    attempts === 0 &&
      (level === 'problem'
        ? 'No relay has published it. One pass of the relay does.'
        : 'A relay publishes it shortly.'),
  ],
  undelivered: (_, subject) => [
    `${subject} has not been delivered yet.`,
    'It may be in the backlog of the subscription.',
  ],
  parked: ({ sequence, behind }, subject) =>
    sequence === undefined
      ? [
          `The message is parked until ${behind?.sequence ? `sequence number ${behind.sequence} is done` : 'its turn'}.`,
          behind?.summary,
        ]
      : [`${subject} is parked, and runs with the next sweep.`],
  'not-swept': (_, subject) => [
    `${subject} is next, and no sweep has checked the stream.`,
    'Check that the service is running. A push service or a function needs a scheduled tick or sweep.',
  ],
  'not-delivered': (finding, subject) => [
    `${subject} was published and has not been delivered, although later messages have.`,
    finding.isRepublished
      ? 'A sweep publishes it again.'
      : 'Check the backlog of the subscription and its dead-letter topic.',
    skipping(finding),
  ],
  'never-published': (finding, subject) => [
    `${subject} is missing, and the outbox has no record of it.`,
    finding.action
      ? 'Its publisher probably died before it published the message.'
      : 'Its publisher may have died, or published it without the outbox: then it may still be in Pub/Sub’s backlog or back-off.',
    skipping(finding),
  ],
  'refused-by-topic': ({ action }, subject) => [
    `${subject} was refused by its topic and will never be delivered.`,
    'Its body stays in the outbox. Check it against the schema of the topic, and publish it under a new key.',
    action && 'Skip it to let the stream continue.',
  ],
  'dead-letter': (finding, subject) => [
    finding.deadLetter?.reason === 'conflict'
      ? 'A second message with this key and different content is a dead letter (conflict).'
      : `${subject} is a dead letter${finding.deadLetter ? ` (${finding.deadLetter.reason})` : ''}, and is not retried automatically.`,
    finding.deadLetter?.reason === 'conflict' &&
      'Compare the two messages, then run the second one too or discard it.',
    finding.action === 'retry' && 'Fix the cause, then retry it.',
    !finding.deadLetter && 'Look for it among the dead letters, or on the dead-letter topic.',
    skipping(finding),
  ],
};
