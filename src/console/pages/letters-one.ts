import type {
  DeadLetterAction,
  DeadLetterCommandResult,
} from '../../operator/dead-letters/commands.ts';
import { closingTextOf, reasonSentence } from '../../operator/dead-letters/explanations.ts';
import { outdatedLetterText } from '../../operator/diagnosis/describe.ts';
import { letterBodyName } from '../../operator/reports/body.ts';
import type { Handled } from '../../operator/reports/dead-letters.ts';
import { malformed } from '../../shared/core/errors.ts';
import { isLeased } from '../../shared/core/records.ts';
import { isDeadLetterId } from '../../shared/failures/dead-letters/decide.ts';
import { encodeGroup, groupOf } from '../../shared/failures/dead-letters/group-key.ts';
import type { DeadLetterRow } from '../../shared/failures/dead-letters/inspection.ts';
import { evidenceOf } from '../../shared/failures/redrive/parse.ts';
import { confirmButton, isAsking, question } from '../view/confirm.ts';
import { errorAdvice, failureDetails } from '../view/failure.ts';
import { type Html, html } from '../view/html.ts';
import { orderWarning } from '../view/order.ts';
import {
  button,
  distance,
  empty,
  facts,
  form,
  instant,
  keyLink,
  linkTo,
  lookButton,
  named,
  streamLink,
  topicName,
} from '../view/parts.ts';
import { stateBadge } from '../view/states.ts';
import type { Action, View } from '../view/view.ts';
import {
  allGroups,
  causeOf,
  consequenceOfRetry,
  factsOfGroup,
  heading,
  isRiskyToRetry,
  path,
  reasonBadge,
  sourceOf,
  wholeNumberIn,
  withCheckedOperator,
} from './letters-parts.ts';

/** The page and the actions of a single dead letter. */

/** @throws MALFORMED_MESSAGE */
function idIn(fields: URLSearchParams): string {
  const id = fields.get('id') ?? '';
  if (!isDeadLetterId(id)) throw malformed('the id of a dead letter has 32 hex digits');
  return id;
}

const labels: Readonly<Record<DeadLetterAction, string>> = { retry: 'Retry', discard: 'Discard' };

/**
 * The Retry and Discard buttons of a dead letter, or a badge while a worker is retrying it. If a
 * retry was requested but no worker has started it, the dead letter can still be discarded.
 */
export function letterButtons(
  view: View,
  letter: DeadLetterRow,
  nowMs: number,
  kind: 'main' | 'quiet',
): Html {
  const { id, rev, state, reason } = letter;
  if (isLeased({ record: letter, writtenAtMs: letter.writtenAtMs, nowMs }))
    return stateBadge('running', { label: 'being retried' });
  const deedOf = (verb: DeadLetterAction) => ({
    action: `letters.${verb}`,
    label: labels[verb],
    fields: { id, rev },
  });
  const retry =
    state === 'dead' &&
    (isRiskyToRetry(reason)
      ? confirmButton(view, deedOf('retry'), 'quiet')
      : button(view, deedOf('retry'), kind));
  return html`${retry}${confirmButton(view, deedOf('discard'), 'quiet')}`;
}

export async function letterPage(view: View, query: URLSearchParams): Promise<Html> {
  const { letter, handled, isOutdated, nowMs } = await view.read('deadLetter', idIn(query));
  if (!letter)
    return html`${heading('Dead letter', allGroups)}${empty('There is no such dead letter. It was retried, discarded or has expired.')}`;
  const group = linkTo(
    path,
    { group: encodeGroup(groupOf(letter)) },
    `${letter.subscription || 'No subscription'}, ${letter.reason}`,
  );
  return html`
${heading(named(letter.key), allGroups, ...(letter.state === 'dead' ? [group] : []))}
<div id="letter" data-live>${letter.state === 'closed' ? closed(letter) : isOutdated ? outdated(view, letter) : open(view, letter, handled, nowMs)}</div>`;
}

const closed = (letter: DeadLetterRow): Html =>
  html`<section class="why plain"><p>This is no longer a dead letter: it was ${closingTextOf(letter)} at ${instant(letter.writtenAtMs)}.</p>${linkTo('message', { key: letter.key }, 'Show the message')}</section>`;

/**
 * The panel of a dead letter whose message has since been handled. A retry only closes the dead
 * letter, and runs no handler.
 */
function outdated(view: View, { id, rev, key, state }: DeadLetterRow): Html {
  const close = { action: 'letters.retry', label: 'Close', fields: { id, rev } };
  return html`<section class="why plain"><p>${outdatedLetterText}</p><div class="buttons">${state === 'dead' && button(view, close, 'main')}${linkTo('message', { key }, 'Show the message')}</div></section>`;
}

function open(
  view: View,
  letter: DeadLetterRow,
  handled: Handled | undefined,
  nowMs: number,
): Html {
  const { id, state, reason, detail, failure, consumer, stream, firstDeadAtMs, deadAtMs } = letter;
  const evidence = evidenceOf(reason, detail);
  const cause = causeOf(letter);
  const hasDetails = view.showsPayloads && Boolean(failure?.message || failure?.stack);
  return html`
<section class="why ${state === 'dead' ? 'dead' : 'wait'}">
<p>${state === 'dead' ? html`${reasonBadge(reason)} ${reasonSentence(reason)}` : html`${stateBadge('retrying')} A retry was requested. A running service picks it up; a push service does so on its next tick.`}</p>
${cause && html`<div>${cause}</div>`}${errorAdvice(failure)}${state === 'dead' && orderWarning(letter.outOfOrder)}
<div class="buttons">${letterButtons(view, letter, nowMs, 'main')}${lookButton(view, letterBodyName(id))}${hasDetails && form({ action: 'letters.error', label: 'Show error', fields: { id } }, 'quiet')}</div>
</section>
${state === 'dead' && reason === 'conflict' && evidence && conflict(view, letter, evidence, handled)}
<section class="panel">${facts([
    ['Key', keyLink(letter.key)],
    ['Subscription', sourceOf(letter)],
    ['Consumer', consumer && named(consumer)],
    ['Stream', stream && html`${streamLink(stream, consumer)}, sequence number ${letter.seq}`],
    ['Attempts', letter.attempts],
    ['Retries by operators', letter.retries || undefined],
    ['Failed', html`${instant(deadAtMs)} <small>${distance(deadAtMs, nowMs)}</small>`],
    ['First failed', firstDeadAtMs === deadAtMs ? undefined : instant(firstDeadAtMs)],
    ['Detail', failure && !evidence ? detail : undefined],
    ['Imported from', letter.imported ? topicName(letter.topic ?? '') : undefined],
    ['Dead letter id', named(id)],
  ])}</section>`;
}

type Evidence = NonNullable<ReturnType<typeof evidenceOf>>;

function conflict(
  view: View,
  { deadAtMs }: DeadLetterRow,
  evidence: Evidence,
  handled: Handled | undefined,
): Html {
  const firstSeenAtMs = Date.parse(evidence.firstSeenAt);
  const fingerprint = (digest: string) =>
    html`<code title="${digest}">${digest.slice(0, 16)}</code> <small>a hash of the content</small>`;
  return html`
<div class="sides">
<section class="panel"><h2>Handled first</h2>
${facts([
  ['Received', Number.isNaN(firstSeenAtMs) ? undefined : instant(firstSeenAtMs)],
  ['Done', handled ? instant(handled.doneAtMs) : 'The key is no longer recorded as done.'],
  ['Message id', handled?.messageId && named(handled.messageId)],
  ['Fingerprint', fingerprint(evidence.stored)],
])}
<p class="hint">The fingerprints differ, so the two messages have different content. Only the fingerprint of a handled message is kept. Look up its content in your own data, by key or message id.</p>
<div class="buttons">${lookButton(view, handled?.body, 'Show handled body')}${lookButton(view, handled?.result, 'Show result')}</div>
</section>
<section class="panel"><h2>This dead letter</h2>
${facts([
  ['Received', instant(deadAtMs)],
  ['Done', 'It has not run.'],
  ['Fingerprint', fingerprint(evidence.fingerprint)],
])}
<p class="hint"><b>Discard</b> it if the first message is the right one. <b>Retry</b> runs this one too, with another idempotency key; the first one is not undone.</p>
</section>
</div>`;
}

export const showError: Action = async (view, posted) => {
  const id = idIn(posted);
  if (!view.showsPayloads)
    return {
      kind: 'refused',
      text: 'This console shows no payloads, and an error message may quote one.',
      about: { id },
    };
  const { failure } = (await view.operator.deadLetters.get(id)) ?? {};
  if (!failure?.message && !failure?.stack)
    return { kind: 'nothing', text: 'No error message is stored.', about: { id } };
  return { kind: 'done', text: failureDetails(view.redactError(failure)), about: { id } };
};

const resultTexts: Readonly<Record<Exclude<DeadLetterCommandResult['kind'], 'left'>, string>> = {
  requested: 'will be retried by its service; a push service waits for its next tick',
  published: 'was published to its topic again',
  discarded: 'was discarded',
};

export const actOnLetter =
  (verb: DeadLetterAction): Action =>
  async (view, posted) => {
    const [id, rev] = [idIn(posted), wholeNumberIn(posted, 'rev')];
    const letter = await view.operator.deadLetters.get(id);
    const about = { id, consumer: letter?.consumer, key: letter?.key, before: letter?.state };
    if (!letter || letter.state === 'closed')
      return { kind: 'nothing', text: 'This dead letter was already retried or discarded.', about };
    if (verb === 'retry' && letter.state === 'retrying')
      return { kind: 'nothing', text: 'This dead letter is already being retried.', about };
    const changed = {
      kind: 'refused',
      text: 'Nothing was changed: this dead letter has changed since the page was shown. Look at it again.',
      about,
    } as const;
    if (letter.rev !== rev) return changed;
    const isOutdated = verb === 'retry' && (await view.operator.deadLetters.isOutdated(id));
    const warning = verb === 'retry' && !isOutdated && orderWarning(letter.outOfOrder);
    if (isAsking(posted))
      return question(posted, {
        warning,
        title: `${labels[verb]} this dead letter?`,
        label: labels[verb],
        about: [['Key', named(letter.key)], ...factsOfGroup(groupOf(letter))],
        consequence:
          verb === 'retry'
            ? consequenceOfRetry(letter.reason, Boolean(letter.imported))
            : 'The message is deleted and never handled. This cannot be undone.',
      });
    const results: DeadLetterCommandResult[] = [];
    const work = {
      of: { id, rev, query: { state: letter.state } },
      onResult: (_: unknown, result: DeadLetterCommandResult) => void results.push(result),
    };
    await withCheckedOperator(view, ({ deadLetters }) => deadLetters.resolve(verb, work));
    const [result] = results;
    if (!result) return changed;
    if (result.kind === 'left')
      return { kind: 'refused', text: `This dead letter was left: ${result.why}.`, about };
    return {
      kind: 'done',
      text: html`${named(letter.key)} ${isOutdated ? 'will be closed, and does not run again' : resultTexts[result.kind]}.${warning}`,
      about: { ...about, after: result.kind },
    };
  };
