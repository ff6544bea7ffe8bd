import {
  type Cause,
  type Diagnosis,
  formatInstant,
  stateOfCause,
} from '../../shared/core/diagnosis.ts';
import { shortName } from '../../shared/core/names.ts';
import type { FailedPublish } from '../../shared/fifo/cursor.ts';
import { cancelReplayWords } from '../subscriptions/decide-replay.ts';
import { orderAdviceOf, replayCommandsOf } from './describe-order.ts';
import { predatedTexts } from './describe-predated.ts';
import { sinkAdviceOf } from './sink-advice.ts';

type Decided = Omit<Diagnosis, 'state' | 'cause' | 'level' | 'summary' | 'advice'>;

/** The result of the diagnosis rules. The additional fields affect only the wording. */
export type Finding = Pick<Diagnosis, 'cause' | 'level'> & {
  readonly [Name in keyof Decided]?: Decided[Name] | undefined;
} & {
  readonly isStream?: boolean;
  /** The stream has passed a message that was skipped or discarded. */
  readonly hasUnhandled?: boolean;
  readonly areLettersUnread?: boolean | undefined;
  readonly hasOutdatedLetter?: boolean;
  /** Only a cancellation has named the id. */
  readonly isUnmatched?: boolean;
  /** The message's delay id belongs to another message now. */
  readonly isIdReused?: boolean;
  /** The records leave open how the message ended. */
  readonly isUncertain?: boolean | undefined;
  /** The next attempt is long overdue. */
  readonly isStalled?: boolean;
  readonly isRepublished?: boolean;
  /** A run has claimed the missing message, so the stream waits for a redelivery. */
  readonly wasTried?: boolean;
  /** Skip is withheld, because a delay cannot be ruled out. */
  readonly mayBeDelayed?: boolean | undefined;
  /** The newer epoch is not that of a counter in this database. */
  readonly mayBeOtherOrigin?: boolean;
  /** Messages of a newer epoch of the same origin wait behind the missing message. */
  readonly hasNewerEpoch?: boolean;
  readonly lane?: string;
  /** The next message, if the toolkit could not publish it. */
  readonly unpublished?: (FailedPublish & { readonly seq: number }) | undefined;
  /** The lowest message that is set aside. */
  readonly aside?: { readonly stream?: string; readonly seq: number };
};

/**
 * Adds the state and the words. They do not depend on the time of reading, so every tool prints the
 * same ones.
 */
export function described(finding: Finding): Diagnosis {
  const {
    isStream,
    hasUnhandled,
    areLettersUnread,
    hasOutdatedLetter,
    isUnmatched,
    isIdReused,
    isUncertain,
    isStalled,
    isRepublished,
    wasTried,
    mayBeDelayed,
    mayBeOtherOrigin,
    hasNewerEpoch,
    lane,
    unpublished,
    aside,
    ...decided
  } = finding;
  const subject =
    finding.sequence === undefined ? 'The message' : `Sequence number ${finding.sequence}`;
  const [summary = '', ...advice] = texts[finding.cause](finding, subject).flatMap((text) =>
    text ? [printable(text)] : [],
  );
  if (finding.level === 'problem') advice.unshift(...sinkAdviceOf(finding.failure));
  if (finding.pause && finding.cause !== 'paused')
    advice.push(
      printable(`Subscription ${finding.pause.subscription} is paused. ${untilResumed(finding)}`),
    );
  if (finding.backlog) advice.push(backlogAdvice[finding.backlog]);
  if (hasNewerEpoch) advice.push(afterRestore);
  advice.push(...orderAdviceOf(finding.outOfOrder));
  const command = replayCommandsOf(finding.outOfOrder)
    .map((one) => one.command)
    .join(' && ');
  if (command !== '') decided.outOfOrder = { ...finding.outOfOrder, command };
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

const lettersText = ({ rows, isMore }: NonNullable<Diagnosis['deadLetters']>): string =>
  `${isMore ? 'at least ' : ''}${rows.length} dead letter${rows.length === 1 ? '' : 's'}`;

export const outdatedLetterText =
  'The message was handled after it became a dead letter, so that dead letter only needs to be closed.';

export const backlogAdvice = {
  reported: 'Its workers have reported a backlog, and `status` shows how far behind they are.',
  unconfirmed:
    'Its workers may be busy or have stopped. Their next report will show which, within seven minutes.',
} as const;

const afterRestore =
  'Messages of a newer epoch also wait. If the publisher’s database was restored, the missing message may be erased: run pubsub-toolkit restored on this database.';
const stalled =
  'The next attempt is overdue: check that the service is running, and look for the message among the dead letters.';
const notRedelivered = (subject: string) => [
  `${subject} was delivered before, and has not been delivered again.`,
  'Its handler may have run.',
];
const skipping = ({ action, mayBeDelayed }: Finding) =>
  mayBeDelayed
    ? 'It may be a delayed message, so skip is not offered: look for it with delay list, and force a skip only if you know that it is lost.'
    : action === 'skip' &&
      'Skip it to let the stream continue. If it still arrives, it becomes a dead letter.';

const untilResumed = ({ pause }: Finding): string =>
  pause?.sinceMs === undefined
    ? 'A worker has called subscription.pause(), and runs nothing until it calls resume() or is restarted.'
    : 'Nothing runs until it is resumed.';

function publishTexts({ unpublished }: Finding): readonly string[] {
  if (!unpublished) return [];
  const { seq, lane } = unpublished;
  return [
    `Sequence number ${seq} holds up the stream, because publishing it ${lane === undefined ? 'as a dead letter' : `to diversion topic ${shortName(lane)}`} failed.`,
    'Publishing is retried automatically, and the service’s log has the error. Check that the service may publish to that topic.',
    'If the topic is missing, pause the service’s subscription, create the topic and a subscription to it, and then resume: a topic without a subscription drops messages.',
  ];
}

const outOfSight = 'The publisher’s outbox cannot be seen from this database';
const seeking =
  'If this database was restored, seek the subscription to a time before the backup: that recovers every message, once and in order.';
const lastResort =
  'As a last resort, force a skip, but only after checking at the publisher that the message will never arrive.';

/** The summary, then the sentences of the advice. */
const texts: Readonly<
  Record<Cause, (finding: Finding, subject: string) => readonly (string | false | undefined)[]>
> = {
  unknown: () => [
    'This consumer has seen no message of this stream.',
    'Check the names of the stream and the consumer.',
  ],
  done: ({
    isStream,
    isPublisherUnseen,
    furtherOrigins,
    deadLetters,
    hasUnhandled,
    areLettersUnread,
    hasOutdatedLetter,
    isUncertain,
  }) => {
    if (isUncertain)
      return [
        'The stream has passed the message, which was delayed.',
        'No record shows any more whether it was handled or cancelled.',
      ];
    if (!isStream) return ['The message is done.', hasOutdatedLetter && outdatedLetterText];
    const later = isPublisherUnseen && `${outOfSight}, so there may be later messages.`;
    if (deadLetters || hasUnhandled)
      return [
        `The stream waits for no message, but ${deadLetters ? `has ${lettersText(deadLetters)}` : 'has passed messages that were skipped or discarded'}.`,
        later,
      ];
    if (areLettersUnread) return ['The stream waits for no message.', later];
    const ofOrigin = furtherOrigins ? 'from the stream’s first origin' : undefined;
    return isPublisherUnseen
      ? [`Every message that has arrived ${ofOrigin ? `${ofOrigin} ` : ''}is done.`, later]
      : [`Every message ${ofOrigin ?? 'of the stream'} is done.`];
  },
  skipped: () => [
    'The message was skipped, or is older than this consumer’s start in the stream.',
    'A subscription does not receive the messages that were published before it existed, or that its filter excludes.',
  ],
  cancelled: (finding, subject) =>
    finding.isUnmatched
      ? [
          'A cancellation has named this id, but no delayed message has had the id.',
          'The cancellation is remembered, in case its message is still on its way. Otherwise it has named a wrong id.',
        ]
      : [
          `${subject} was delayed and then cancelled${finding.isIdReused ? ', or replaced by another message with its delay id' : ''}.`,
          skipping(finding),
        ],
  discarded: ({ isUncertain }) =>
    isUncertain
      ? [
          'The message was a dead letter, and was discarded or sent again.',
          'Its record does not say which.',
        ]
      : ['The message was a dead letter, and was discarded.'],
  redriven: () => [
    'The message was a dead letter, and was published again.',
    'That copy is a new message to Pub/Sub, and may have another sequence number.',
  ],
  erased: ({ isUncertain }) => [
    'The message was erased.',
    isUncertain && 'No record shows whether it was handled before that.',
  ],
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
      : `Fix the cause; it is retried automatically${action === 'retry' ? ', or you can retry it now' : ''}.`,
  ],
  'retry-requested': ({ deadLetter, dueAtMs, isStalled, queuedBehind, behind }, subject) => {
    if (queuedBehind)
      return [
        `${subject} is queued behind message ${queuedBehind.key}, the first of its ordering key.`,
        behind?.summary.replace(/^The message/, 'That message'),
        'The queued messages run in order once it is done or has become a dead letter.',
      ];
    if (!deadLetter)
      return [
        `${subject} waits${dueAtMs ? ` until ${formatInstant(dueAtMs)}` : ''}, because it is delayed${dueAtMs && !isStalled ? '' : ', it is behind another message of its ordering key'}, or its handler asked for a retry.`,
        isStalled
          ? stalled
          : 'A retry or resume command does not shorten the delay in a message’s attributes.',
      ];
    return isStalled
      ? [
          `${subject} is a dead letter whose retry was requested and is overdue.`,
          'Check that its service is running; a push service also needs a scheduled tick. If the retrying count is falling, the service is working through a backlog.',
        ]
      : [
          `${subject} is a dead letter whose retry was requested.`,
          'A running service picks it up; a push service does so on its next tick.',
          'If a replay has yet to reach the message, the retry waits for that replay, and `streams status` shows what the stream waits for.',
        ];
  },
  'attempts-exhausted': ({ attempts }, subject) => [
    `${subject} failed ${times(attempts)} and blocks the stream.`,
    'Fix the cause, then retry it. By default it is also retried every 1 to 10 minutes, unless it crashes its workers. Skipping it makes it a dead letter.',
  ],
  'publish-failed': publishTexts,
  diverted: (finding) =>
    finding.diversionTopic !== undefined
      ? [
          `The message was diverted to topic ${shortName(finding.diversionTopic)}, and was not handled here.`,
          `Fix the cause, rewind the stream to sequence number ${finding.sequence}, and then redrive its messages from that topic.`,
        ]
      : [
          `The stream is diverted to topic ${shortName(finding.lane)} from sequence number ${finding.sequence} on.`,
          ...publishTexts(finding),
          'Fix the cause, then resume the stream. The diverted messages stay on that topic.',
        ],
  'new-epoch': ({ mayBeOtherOrigin }) => [
    'The publisher’s counter was recreated, so sequence numbers start at 1 again.',
    'Wait until the last messages of the old counter are handled, then reset the stream. Old messages that arrive later become dead letters.',
    mayBeOtherOrigin &&
      'The new counter is not in this database. If it belongs to a second publisher, do not reset: upgrade the publishers and this subscriber, which then orders each origin separately.',
  ],
  'epoch-ending': ({ dueAtMs, isStalled }) => [
    'The publisher’s counter was recreated, and the stream waits for the last messages of the old one.',
    isStalled
      ? 'It should have continued by now. Check that the service is running, and that its version and its onNewEpoch option have not changed. Reset the stream only once the subscription has no backlog.'
      : dueAtMs === undefined
        ? 'They may be parked under the stream’s former name, which differs by @ and the name of the topic. It continues with the first sweep after they are done.'
        : `It continues by itself after ${formatInstant(dueAtMs)}. A reset before then would make those messages dead letters.`,
  ],
  'publisher-restored': (_, subject) => [
    `${subject} blocks the stream: its publisher’s database was restored, and its key was handled before with other data.`,
    'Run pubsub-toolkit restored, or resume this stream. The message then becomes a dead letter (conflict) and later messages run: compare it with the first, then run it too or discard it.',
  ],
  'set-aside': ({ isStalled, level, aside, dueAtMs }) => [
    'Messages are set aside until the first message after a restore of their publisher’s database has run.',
    isStalled
      ? 'No sweep has checked them: check that the service is running.'
      : level === 'problem' &&
        'Check that the stream itself is not blocked, and look for that message in the publisher’s outbox and delayed messages, and in the backlog of the subscription.',
    dueAtMs !== undefined && `That message may be delayed until ${formatInstant(dueAtMs)}.`,
    'They then run in order by themselves.',
    level === 'problem' &&
      !isStalled &&
      aside &&
      aside.seq > 1 &&
      `Only if the publisher confirms that all its new messages before them are lost, skip sequence number ${aside.seq - 1} of stream ${aside.stream}.`,
  ],
  'announced-delay': ({ dueAtMs }, subject) => [
    `${subject} may be delayed until ${formatInstant(dueAtMs)}, as a later message reports.`,
    `${outOfSight}. The stream continues when the message arrives.`,
  ],
  'not-due': ({ dueAtMs }, subject) => [`${subject} is delayed until ${formatInstant(dueAtMs)}.`],
  releasing: ({ dueAtMs }, subject) => [
    `${subject} is being released. Its due time is ${formatInstant(dueAtMs)}.`,
  ],
  overdue: ({ action }, subject) => [
    `${subject} is delayed and overdue.`,
    action
      ? 'No worker, tick or relay has published it. One pass of the relay does.'
      : 'Neither its task nor a worker or a scheduled call has published it. Check that the service that releases delayed messages is running, and read its log.',
  ],
  'release-failed': (_, subject) => [
    `${subject} is due, and publishing it failed.`,
    'Check that its topic exists and that the service may publish to it. It is retried automatically.',
  ],
  'queue-stopped': ({ queue, queueState }) => [
    `Queue ${shortName(queue)} is ${queueState}, so its delayed messages wait for a worker or a scheduled call, and may be a minute late. Handler-less ones are not published.`,
    queueState === 'missing'
      ? 'Create the queue, then repair the delayed messages.'
      : 'Resume the queue.',
  ],
  'queue-purged': (_, subject) => [
    `${subject} is delayed and has no task, so it waits for a worker or a scheduled call, and may be a minute late.`,
    'Its queue was purged or dropped the task, or its publisher died before it created the task. A repair creates the missing tasks.',
  ],
  unpublished: ({ attempts = 0, level }, subject) => [
    `${subject} is pending in the outbox.`,
    attempts > 0 &&
      `Publishing it failed ${times(attempts)}: check that its topic exists and that the service may publish to it.`,
    attempts === 0 &&
      (level === 'problem'
        ? 'No relay has published it yet. Unless `status` shows a backlog that the relays are working through, run one pass of the relay.'
        : 'A relay publishes it shortly.'),
  ],
  undelivered: ({ isPublisherUnseen, predates, wasTried }, subject) =>
    predates
      ? predatedTexts(predates)
      : [
          ...(wasTried ? notRedelivered(subject) : [`${subject} has not been delivered yet.`]),
          'It may be in the backlog of the subscription.',
          isPublisherUnseen && `${outOfSight}.`,
        ],
  parked: ({ sequence, behind }, subject) =>
    sequence === undefined
      ? [
          `The message is parked until ${behind?.sequence ? `sequence number ${behind.sequence} is done` : 'its turn'}.`,
          behind?.summary,
        ]
      : [`${subject} is parked, and runs with the next sweep.`],
  paused: (finding, subject) => [
    `${subject} waits because subscription ${finding.pause?.subscription} is paused.`,
    untilResumed(finding),
  ],
  replaying: ({ replay }, subject) =>
    replay?.isRunning
      ? [
          `${subject} waits for its redelivery in the replay of subscription ${replay.subscription}.`,
          `The stream continues when the message arrives or the replay ends. To cancel the replay, run pubsub-toolkit ${cancelReplayWords(replay.subscription)}.`,
        ]
      : [
          `${subject} was not redelivered before the replay of subscription ${replay?.subscription} ended.`,
          'The stream continues by itself with its new messages.',
        ],
  'not-swept': (_, subject) => [
    `${subject} is next, and no sweep has checked the stream.`,
    'Check that the service is running. A push service or a function needs a scheduled tick or sweep.',
  ],
  'not-delivered': (finding, subject) => [
    ...(finding.wasTried
      ? notRedelivered(subject)
      : [`${subject} was published and has not been delivered, although later messages have.`]),
    finding.isRepublished
      ? 'A sweep publishes it again.'
      : 'Check the backlog of the subscription and its dead-letter topic.',
    ...(finding.isPublisherUnseen ? [`${outOfSight}.`, seeking, lastResort] : [skipping(finding)]),
  ],
  'publisher-unseen': (_, subject) => [
    `${subject} is missing, and the publisher’s outbox cannot be seen from this database.`,
    'It may be delayed or unpublished at the publisher, be in the backlog or the dead-letter topic of the subscription, be older than the subscription, or have expired. Run doctor on the publisher’s database.',
    seeking,
    lastResort,
  ],
  filtered: ({ filter }, subject) => [
    `${subject} is missing, probably because the subscription’s filter (${filter}) excludes it.`,
    `${outOfSight}, so the stream cannot pass over such messages.`,
    'Subscribe without a filter and ignore them in the handler, or publish them to a separate stream.',
    seeking,
    lastResort,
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
    action === 'relay'
      ? 'Its body is still in the outbox. A relay pass makes it a dead letter, to retry or discard.'
      : 'It became a dead letter of its publisher. Check it against the schema of the topic, and retry it, or publish it under a new key.',
    action === 'skip' && 'Skip it to let the stream continue.',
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

export const parkedUnread = {
  what: 'later parked messages, if any',
  why: 'the first parked messages were rolled back by a restore of the publisher’s database. Check again when the subscriber has made them dead letters',
};

export const lettersUnread = {
  what: 'dead letters of streams',
  why: 'there are too many dead letters to search without an index. Run "npx pubsub-toolkit migrate", which builds it',
};
