import { reasonSentence, textNoteOf } from '../../operator/dead-letters/explanations.ts';
import { type Operator, operatorOf } from '../../operator/operator.ts';
import { configOf } from '../../runtime/config/config.ts';
import { openRuntime } from '../../runtime/open.ts';
import type { Count } from '../../shared/backends/store/inspection.ts';
import {
  malformed,
  failureLine as textOfFailure,
  withoutDetails,
} from '../../shared/core/errors.ts';
import type { DeadLetterGroup } from '../../shared/failures/dead-letters/causes.ts';
import { repeatOf } from '../../shared/failures/dead-letters/decide-repeats.ts';
import type { DeadLetterRow, GroupKey } from '../../shared/failures/dead-letters/inspection.ts';
import { evidenceOf } from '../../shared/failures/redrive/parse.ts';
import type { Reason } from '../../shared/failures/redrive/reasons.ts';
import { failureLine } from '../view/failure.ts';
import { type Html, html, type Shown } from '../view/html.ts';
import { count, linkTo, named, plural } from '../view/parts.ts';
import type { View } from '../view/view.ts';

/** Helpers that the dead-letter pages share. */

export const path = 'dead-letters';

export const letters = (counted: Count): string =>
  counted.isMore ? `${count(counted)} dead letters` : plural(counted.count, 'dead letter');

/** A page's heading, with breadcrumbs. */
export const heading = (title: Shown, ...crumbs: readonly Shown[]): Html => html`
${crumbs.length > 0 && html`<p class="crumbs">${crumbs.map((crumb) => html`${crumb} / `)}</p>`}
<h1>${title}</h1>`;

export const allGroups = linkTo(path, {}, 'Dead letters');

export const sourceOf = ({
  subscription,
  reason,
}: Pick<GroupKey, 'subscription' | 'reason'>): Shown =>
  subscription !== ''
    ? named(subscription)
    : reason === 'unknown'
      ? 'Unknown source'
      : 'No subscription';

export const reasonBadge = (reason: Reason): Html =>
  html`<span class="state dead" title="${reasonSentence(reason)}">${reason}</span>`;

/**
 * Renders a dead letter's last error or, without one, its `detail`, unless that is meant for
 * programs.
 */
export const causeOf = ({
  reason,
  detail,
  failure,
}: Pick<DeadLetterRow, 'reason' | 'detail'> & {
  readonly failure: DeadLetterRow['failure'] | undefined;
}): Shown =>
  failure
    ? failureLine(failure)
    : detail !== '' && !evidenceOf(reason, detail) && html`<code class="failure">${detail}</code>`;

/** Renders the error and the detail text that a group of dead letters shares. */
export const causeOfGroup = ({
  failure,
  detail,
  ...texts
}: Pick<DeadLetterGroup, 'failure' | 'detail' | 'isSplitByText' | 'hasMixedTexts'>): Shown[] => [
  ...[...new Set([failure ? textOfFailure(withoutDetails(failure)) : '', detail])]
    .filter((text) => text !== '')
    .map((text) => html`<div><code class="failure">${text}</code></div>`),
  textNoteOf(texts) !== '' && html`<div class="hint">(${textNoteOf(texts)})</div>`,
];

/** @throws MALFORMED_MESSAGE */
export function causeIn(fields: URLSearchParams): string | undefined {
  const cause = fields.get('cause') || undefined;
  if (cause !== undefined && !/^[\da-f]{16}$/.test(cause))
    throw malformed('there is no such group of dead letters');
  return cause;
}

export const factsOfGroup = (group: GroupKey): readonly (readonly [string, Shown])[] => [
  ['Subscription', sourceOf(group)],
  ['Reason', html`${reasonBadge(group.reason)} ${reasonSentence(group.reason)}`],
  [
    'Error',
    group.errorName + group.errorCode &&
      failureLine({ name: group.errorName, code: group.errorCode, place: '' }),
  ],
];

/** Whether a retry may repeat a side effect, so that even a single retry needs a confirmation. */
export const isRiskyToRetry = (reason: Reason): boolean => repeatOf(reason) !== undefined;

export const consequenceOfRetry = (reason: Reason, isImported: boolean): string =>
  [
    'Each message runs once more. One that fails becomes a dead letter again.',
    repeatOf(reason),
    isImported &&
      'An imported dead letter may be republished to its topic, where other subscriptions receive it too; they drop it as a duplicate if it has a key.',
  ]
    .filter(Boolean)
    .join(' ');

/** @throws MALFORMED_MESSAGE */
export function wholeNumberIn(fields: URLSearchParams, name: string): number {
  const text = fields.get(name) ?? '';
  if (!/^\d{1,16}$/.test(text) || !Number.isSafeInteger(Number(text)))
    throw malformed(`${name} must be a whole number`);
  return Number(text);
}

/**
 * Runs `work` with operations that may change deduplication records. If these records are in Redis,
 * opens a second connection that runs Redis's self-test, which must pass before any write. The
 * console's own connection skips that test, because it only reads from Redis.
 */
export async function withCheckedOperator<T>(
  { runtime, operator, environment, settings, database, log }: View,
  work: (operator: Operator) => Promise<T>,
): Promise<T> {
  const { keyStore, postgres } = runtime.config;
  if (keyStore === 'database') return work(operator);
  const checked = openRuntime(
    configOf('redrive', { ...environment, ...settings }, { database, postgres }),
    { log, database },
  );
  return work(operatorOf(checked)).finally(checked.close);
}
