import { reasonSentence, textNoteOf } from '../../operator/dead-letters/explanations.ts';
import type { DeadLetterGroups } from '../../operator/dead-letters/groups.ts';
import type { TopicCheck } from '../../operator/dead-letters/topics.ts';
import { outdatedLetterText } from '../../operator/diagnosis/describe.ts';
import { hasText, hiddenTextAdvice, lacksText } from '../../operator/diagnosis/hidden-text.ts';
import { sinkAdviceOf } from '../../operator/diagnosis/sink-advice.ts';
import { toolkitCommand } from '../../operator/diagnosis/toolkit-command.ts';
import type { Count } from '../../shared/backends/store/inspection.ts';
import { failureLine, withoutDetails } from '../../shared/core/errors.ts';
import type { Message } from '../../shared/core/message.ts';
import { quoted } from '../../shared/core/quoted.ts';
import { type DeadLetterGroup, lettersIn } from '../../shared/failures/dead-letters/causes.ts';
import { shortIdOf } from '../../shared/failures/dead-letters/group-key.ts';
import type { DeadLetterRow } from '../../shared/failures/dead-letters/inspection.ts';
import { evidenceOf } from '../../shared/failures/redrive/parse.ts';
import { orderLines } from '../advice/order-lines.ts';
import { errorCommandsOf, fixLines, locatedAll } from '../advice/printed-commands.ts';
import { type Location, located } from '../command-line/location.ts';
import { ageText, row } from '../redrive/table.ts';

const countText = ({ count, isMore }: Count): string => `${count}${isMore ? '+' : ''}`;
const instant = (atMs: number): string => new Date(atMs).toISOString();
const errorText = ({
  failure,
}: Partial<Pick<DeadLetterGroup | DeadLetterRow, 'failure'>>): string =>
  failure ? failureLine(withoutDetails(failure)) : '';

export const lettersText = (count: number | Count): string =>
  typeof count === 'number'
    ? lettersText({ count, isMore: false })
    : `${countText(count)} dead letter${count.count === 1 && !count.isMore ? '' : 's'}`;

const groupWidths = [12, 7, 24, 14, 6, 6] as const;

/** Says that a group's dead letters may have different causes. Printed before the latest error. */
export const unsplitText = ({ causeCount }: DeadLetterGroup): string =>
  causeCount === undefined ? 'too many to compare their causes' : `${causeCount} different causes`;

function groupTable(groups: readonly DeadLetterGroup[], nowMs: number): string[] {
  const lineOf = (group: DeadLetterGroup) => {
    const ages = [group.oldestAtMs, group.latestAtMs].map((atMs) => ageText(nowMs - atMs));
    const error = [...new Set([errorText(group), group.detail])].filter(Boolean).join(': ');
    const note = textNoteOf(group);
    const cause = note ? `${error} (${note})` : error;
    return row(
      groupWidths,
      [shortIdOf(group), countText(group.count), group.subscription || '-', group.reason, ...ages],
      group.cause === undefined ? `${unsplitText(group)}${cause && `; latest: ${cause}`}` : cause,
    );
  };
  const header = row(
    groupWidths,
    ['group', 'letters', 'subscription', 'reason', 'oldest', 'latest'],
    'last error',
  );
  return [header, ...groups.map(lineOf)].map((line) => line.trimEnd());
}

const mostDiscardLines = 100;

/** Lists the groups of dead letters that a discard will delete. */
export function discardLines(groups: readonly DeadLetterGroup[], nowMs: number): string[] {
  if (groups.length === 0) return [];
  const rest = groups.slice(mostDiscardLines);
  return [
    ...groupTable(groups.slice(0, mostDiscardLines), nowMs),
    ...(rest.length > 0
      ? [`and ${lettersText(lettersIn(rest))} with other causes; --dry-run --json lists all`]
      : []),
  ];
}

export function groupLines(
  { total, retrying, groups, isMore, lacksIndex, nowMs }: DeadLetterGroups,
  location: Location,
): string[] {
  const reasons = [...new Set(groups.map(({ reason }) => reason))].map(
    (reason) => `${reason}: ${reasonSentence(reason)}`,
  );
  const advice = new Set(
    groups.flatMap(({ failure }) =>
      sinkAdviceOf(failure).map((text) => `${failure?.code}: ${text}`),
    ),
  );
  if (groups.some(({ failure }) => lacksText(failure))) advice.add(hiddenTextAdvice);
  const ofEach = groups.flatMap((group) => {
    const { failure, latestId: letterId, outOfOrder } = group;
    const otherCommands = locatedAll(errorCommandsOf(failure, { letterId }), location);
    const lines = [
      ...orderLines([outOfOrder], location).map((line) => `  ${line.trim()}`),
      ...fixLines({ otherCommands }),
    ];
    return lines.length > 0 ? [`Group ${shortIdOf(group)}:`, ...lines] : [];
  });
  const cut = lacksIndex
    ? 'the index of the groups is missing; doctor prints the fix'
    : 'some dead letters are in none of these groups';
  return [
    `${lettersText(total)} in the database${retrying.count > 0 ? `, and ${countText(retrying)} being retried` : ''}`,
    ...(groups.length > 0
      ? ['', ...groupTable(groups, nowMs), '', ...reasons, ...advice, ...ofEach]
      : []),
    ...(isMore ? [`The list is incomplete: ${cut}. \`dead-letters list\` prints all.`] : []),
  ].map((line) => line.trimEnd());
}

export function topicLines(checks: readonly TopicCheck[]): string[] {
  return checks.flatMap((check) => {
    const command = `\`pubsub-toolkit dead-letters import${check.subscription && ` --subscription ${quoted(check.subscription)}`}\``;
    if (check.kind === 'none') return [];
    if (check.kind === 'waiting')
      return `At least ${lettersText(check.atLeast)} on ${check.subscription}, not imported: ${command} stores them.`;
    return `Not checked: ${check.subscription || 'dead-letter topics'}: ${check.why}. ${command} stores what is there.`;
  });
}

export const groupJson = ({
  id: _,
  latestOrderMs: __,
  latestId: ____,
  failure,
  count,
  oldestAtMs,
  latestAtMs,
  firstPage: ___,
  cause,
  ...group
}: DeadLetterGroup) => ({
  id: shortIdOf({ ...group, cause }),
  ...group,
  hasOneCause: cause !== undefined,
  count: count.count,
  isMore: count.isMore,
  error: failure ?? null,
  oldestAt: instant(oldestAtMs),
  latestAt: instant(latestAtMs),
  explanation: reasonSentence(group.reason),
});

const letterWidths = [32, 20, 14, 5, 8, 28] as const;

function errorHeader({ failure }: DeadLetterRow): string {
  if (hasText(failure)) return 'last error (dead-letters show ID prints its text)';
  return lacksText(failure) ? 'last error (errorDetails stores its text)' : 'last error';
}

/** @param first the list's first dead letter, which determines the heading of the error column */
export const letterHeader = (first: DeadLetterRow): string =>
  row(letterWidths, ['id', 'subscription', 'reason', 'age', 'attempts', 'key'], errorHeader(first));

export const letterLine = (letter: DeadLetterRow, nowMs: number): string => {
  const { id, subscription, reason, deadAtMs, attempts, key } = letter;
  return row(
    letterWidths,
    [id, subscription || '-', reason, ageText(nowMs - deadAtMs), String(attempts), key],
    errorText(letter),
  ).trimEnd();
};

/** @param withDetails includes the error's message and stack, if the service stores them */
export function letterJson(letter: DeadLetterRow, withDetails = false) {
  const { id, state, key, consumer, subscription, stream, seq, reason, detail, attempts, failure } =
    letter;
  return {
    id,
    state,
    key,
    consumer,
    subscription,
    ...(stream !== '' && { stream, sequence: seq }),
    reason,
    detail,
    attempts,
    error: failure && (withDetails ? failure : withoutDetails(failure)),
    firstDeadAt: instant(letter.firstDeadAtMs),
    deadAt: instant(letter.deadAtMs),
    imported: Boolean(letter.imported),
    outOfOrder: letter.outOfOrder,
  };
}

const indented = (text: string | undefined): string[] =>
  text ? text.split('\n').map((line) => `  ${line}`) : [];

export function letterLines(letter: DeadLetterRow): string[] {
  const { id, state, key, consumer, subscription, stream, seq, reason, detail, failure } = letter;
  const evidence = evidenceOf(reason, detail);
  const facts = {
    id,
    state,
    key,
    subscription,
    consumer,
    stream: stream && `${stream}, sequence number ${seq}`,
    reason: `${reason}: ${reasonSentence(reason)}`,
    detail: evidence ? '' : detail,
    ...(evidence &&
      reason === 'conflict' && {
        'this message': `content hash ${evidence.fingerprint}`,
        'handled first': `content hash ${evidence.stored}, received ${evidence.firstSeenAt}`,
      }),
    attempts: String(letter.attempts),
    'dead since': instant(letter.deadAtMs),
    imported: letter.imported ? `from ${letter.topic}` : '',
    'last error': errorText(letter),
  };
  return [
    ...Object.entries(facts).flatMap(([name, value]) =>
      value === '' ? [] : `${name.padEnd(13)} ${value}`,
    ),
    ...indented(failure?.message),
    ...indented(failure?.stack),
    ...(lacksText(failure) ? [hiddenTextAdvice] : []),
    ...sinkAdviceOf(failure),
  ];
}

/** @param isOutdated whether the dead letter's message has since been handled */
export function retryLines(
  { id, state, outOfOrder }: DeadLetterRow,
  isOutdated: boolean,
  location: Location,
): string[] {
  if (state !== 'dead') return [];
  const retry = located(toolkitCommand('dead-letters retry', {}, id), location);
  return isOutdated
    ? [outdatedLetterText, `To close it without running the message: ${retry}`]
    : [`To retry it: ${retry}`, ...orderLines([outOfOrder], location)];
}

type Body = Pick<Message, 'data' | 'attributes'>;

/** A message body as JSON. Data that is not valid UTF-8 is encoded as base64. */
export function bodyJson({ data, attributes }: Body) {
  const bytes = Buffer.from(data);
  const isText = Buffer.from(bytes.toString()).equals(bytes);
  return {
    attributes,
    encoding: isText ? 'utf8' : 'base64',
    data: bytes.toString(isText ? 'utf8' : 'base64'),
  };
}

export function bodyLines(body: Body): string[] {
  const { attributes, encoding, data } = bodyJson(body);
  const named = Object.entries(attributes).map(([name, value]) => `  ${name}: ${value}`);
  return [
    'attributes',
    ...named,
    encoding === 'base64' ? 'body (base64)' : 'body',
    ...indented(data),
  ];
}
