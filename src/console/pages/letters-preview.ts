import { reasonSentence } from '../../operator/dead-letters/explanations.ts';
import { isSentAgain, warningOfHiding } from '../../operator/redrive/decide.ts';
import { deadLetterSubscription } from '../../shared/backends/google/dead-letter-subscription.ts';
import { malformed } from '../../shared/core/errors.ts';
import { shortName } from '../../shared/core/names.ts';
import { keyOfSetting } from '../../shared/dedup/keys/keys.ts';
import {
  orderOfRedrive,
  ordersBySubscription,
} from '../../shared/failures/dead-letters/decide-order.ts';
import type { DeadLetterInfo } from '../../shared/failures/redrive/parse.ts';
import type { DeadLetterSubscription } from '../../shared/failures/redrive/subscription.ts';
import { type Fields, hiddenFields } from '../view/fields.ts';
import { type Html, html } from '../view/html.ts';
import { orderWarning } from '../view/order.ts';
import { button, distance, keyLink, named, numberColumn, plural, table } from '../view/parts.ts';
import type { Action, View } from '../view/view.ts';
import { reasonBadge, withCheckedOperator } from './letters-parts.ts';

/**
 * Previews and redrives dead letters directly on their subscription. This serves
 * read-only viewers, and deployments that keep their keys only in Redis.
 */

const lettersAtOnce = 50;
export const previewLabel = `Fetch up to ${lettersAtOnce}`;
/**
 * The most pulls in a search for the dead letters that a form names. Pub/Sub may redeliver a nacked
 * message after all other messages.
 */
const mostPulls = 100;
/**
 * How long to wait for dead letters when the subscription delivers none. `waitAgainMs` applies when
 * fetching dead letters that a preview has just nacked, which may take longer to return.
 */
const [waitMs, waitAgainMs] = [2_000, 10_000];

/**
 * Wraps a subscription so that a search ends after `pulls` pulls, or once all `ids` have arrived.
 * With `ids`, the wrapper returns only those dead letters, and nacks the others at the end.
 */
function withSearchLimit(
  letters: DeadLetterSubscription,
  pulls: number,
  ids: readonly string[] = [],
): DeadLetterSubscription {
  const missing = new Set(ids);
  const others: Parameters<DeadLetterSubscription['release']>[0][number][] = [];
  let left = pulls;
  return {
    ...letters,
    async pull(most) {
      while (left > 0 && (ids.length === 0 || missing.size > 0)) {
        left -= 1;
        const pulled = await letters.pull(most);
        if (ids.length === 0 || pulled.length === 0) return pulled;
        const { wanted = [], other = [] } = Object.groupBy(pulled, ({ messageId }) =>
          ids.includes(messageId) ? 'wanted' : 'other',
        );
        others.push(...other.map(({ ackId, messageId }) => ({ ackId, messageId })));
        for (const { messageId } of wanted) missing.delete(messageId);
        if (wanted.length > 0) return wanted;
      }
      return [];
    },
    release: (handles) => letters.release([...handles, ...others.splice(0)]),
  };
}

export function subscriptionIn(form: URLSearchParams): string {
  const subscription = form.get('subscription')?.trim() ?? '';
  if (subscription === '') throw malformed('no subscription is selected');
  return subscription;
}

export const fetchLetters: Action = async (view, form) => {
  const topics = view.operator.deadLetterTopics;
  const subscription = subscriptionIn(form);
  const setup = await topics.checkReadable(subscription);
  const pulled = withSearchLimit(deadLetterSubscription(view.pubsub, subscription, { waitMs }), 1);
  const deadLetters = await topics.withStored(pulled);
  const found: DeadLetterInfo[] = [];
  await topics.scan({ deadLetters, messageIds: new Set(), limit: lettersAtOnce }, (info) =>
    found.push(info),
  );
  const warning = setup && warningOfHiding(setup);
  const groups = Map.groupBy(found, ({ reason, source, evidence }) =>
    JSON.stringify([reason, source, evidence?.consumer]),
  );
  const text = html`
<h1>${plural(found.length, 'letter')} fetched from ${named(subscription)}</h1>
<p class="hint">This is one batch, so more may be waiting. Every dead letter was returned to the subscription. Copies of dead letters that were retried or discarded are left out. A message that is sent again runs as a retry in its own subscription. With another topic, or if no worker can run a stored retry, it is published, and every subscription of the topic receives it.</p>
${warning && html`<p class="notice">${warning}.</p>`}
${[...groups.values()].sort((a, b) => b.length - a.length).map((group) => groupOf(view, subscription, group))}`;
  return { kind: 'done', isPage: true, text, about: { subscription, letters: found.length } };
};

/**
 * The form that sends fetched dead letters again. Conflicts name their own consumer, so their form
 * has no field `consumer`, and can also discard them.
 */
export const decisionForm = (
  view: View,
  { subscription, ids, topic, consumer }: Fields,
): Html | false =>
  view.may('letters.redrive') &&
  html`
<form method="post" class="line">${hiddenFields({ action: 'letters.try', subscription, ids })}
<label>Other topic <input name="topic" value="${topic}"></label>
${consumer !== undefined && html`<label>Reset the attempts of consumer <input name="consumer" value="${consumer}"></label>`}
<button class="main" name="as" value="accept-new">Send again …</button>${consumer === undefined && html`<button class="quiet" name="as" value="keep-old">Discard …</button>`}
</form>`;

/** Renders dead letters that share a reason, source and consumer, so that one decision fits all. */
function groupOf(
  view: View,
  subscription: string,
  letters: readonly DeadLetterInfo[],
): Html | undefined {
  const [first] = letters;
  if (!first) return undefined;
  const { reason, source, evidence } = first;
  const nowMs = view.system.clock.nowMs();
  const rows = letters.map(({ deadLetter, key, firstPublishedMs, attempts, detail }) => [
    deadLetter.messageId,
    key !== '' && keyLink(key),
    firstPublishedMs !== undefined && distance(firstPublishedMs, nowMs),
    attempts,
    evidence ? '' : detail,
  ]);
  const ids = letters.map(({ deadLetter }) => deadLetter.messageId).join(' ');
  const consumer = evidence ? undefined : (view.settings.CONSUMER ?? '');
  return html`
<h2>${source === '' ? 'Unknown source' : named(shortName(source))} ${reasonBadge(reason)} <small>${plural(letters.length, 'letter')}. ${reasonSentence(reason)}</small></h2>
${decisionForm(view, { subscription, ids, consumer })}
${table(['Message id', 'Key', 'First published', numberColumn('Attempts'), 'Detail'], rows)}`;
}

/**
 * Runs `redrive` on the dead letters that a form names, or with `dryRun` only shows the outcome.
 */
export const redriveLetters =
  (dryRun: boolean): Action =>
  async (view, form) => {
    const as = form.get('as');
    if (as !== 'accept-new' && as !== 'keep-old')
      throw malformed('the form must specify accept-new or keep-old');
    const ids = (form.get('ids') ?? '').split(' ').filter((id) => id !== '');
    const [subscription, topic, consumer] = [
      subscriptionIn(form),
      form.get('topic')?.trim() ?? '',
      form.get('consumer')?.trim() ?? '',
    ];
    const about = { subscription, as, letters: ids.length };
    if (ids.length === 0) return { kind: 'refused', text: 'No dead letter is selected.', about };
    const setup = await view.operator.deadLetterTopics.checkReadable(subscription);
    const { settings, system } = view;
    const owner = consumer || settings.CONSUMER;
    const outcomes: (readonly [DeadLetterInfo, string])[] = [];
    // A dry run skips Redis's self-test, because that test writes a record.
    const open: typeof withCheckedOperator = dryRun
      ? ({ operator }, work) => work(operator)
      : withCheckedOperator;
    const counts = await open(view, ({ deadLetterTopics }) =>
      deadLetterTopics.redrive({
        deadLetters: withSearchLimit(
          deadLetterSubscription(view.pubsub, subscription, { waitMs: waitAgainMs }),
          mostPulls,
          ids,
        ),
        messageIds: new Set(ids),
        limit: ids.length,
        as,
        topic: topic || undefined,
        dryRun,
        deadLetterTopic: setup?.topic,
        isOnlyPulled: true,
        consumer: owner,
        keyOf: owner ? keyOfSetting(settings.DEDUP_KEY) : undefined,
        report: (found, outcome) => outcomes.push([found, outcome]),
      }),
    );
    const confirmation = {
      action: 'letters.redrive',
      label: as === 'accept-new' ? 'Send them again' : 'Drop them',
      fields: {
        form: system.randomId(),
        as,
        subscription,
        topic,
        consumer: form.has('consumer') ? consumer : undefined,
        ids: ids.join(' '),
      },
    };
    const done = counts.accepted + counts.kept + (counts.dropped ?? 0);
    const missing = ids.length - outcomes.length;
    const rows = outcomes.map(([{ deadLetter, key }, outcome]) => [
      deadLetter.messageId,
      key !== '' && keyLink(key),
      outcome,
    ]);
    const sent = as === 'accept-new' ? outcomes.filter(([, outcome]) => isSentAgain(outcome)) : [];
    const orders = ordersBySubscription(sent.map(([found]) => orderOfRedrive(found)));
    const text = html`
<h1>${dryRun ? 'Nothing is changed yet.' : `${plural(done, 'letter')} ${as === 'accept-new' ? 'sent again' : 'dropped'}.`}</h1>
${missing > 0 && html`<p>${plural(missing, 'letter')} of ${ids.length} not found: resolved or imported meanwhile, held by another program, or too far back on the subscription. An import finds all of them.</p>`}
${orderWarning(...orders)}${dryRun && outcomes.some(([, outcome]) => !outcome.startsWith('left')) && html`<div class="buttons">${button(view, confirmation, 'danger')}</div>`}
${rows.length > 0 && table(['Message id', 'Key', 'Outcome'], rows)}`;
    return {
      kind: dryRun || done > 0 ? 'done' : 'nothing',
      isPage: true,
      text,
      about: { ...about, ...(!dryRun && { after: counts }) },
    };
  };
