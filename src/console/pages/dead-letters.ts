import { configOf } from '../../runtime/config.ts';
import { openRuntime } from '../../runtime/open.ts';
import type { RedriveRequest } from '../../runtime/operations.ts';
import { defaultDeadLetterTopic } from '../../runtime/resources.ts';
import { ToolkitError } from '../../shared/core/errors.ts';
import type { Redrive } from '../../shared/dedup/redrive.ts';
import { deadLetterSubscription } from '../../shared/google/dead-letter-subscription.ts';
import { keyOfSetting } from '../../shared/keys/keys.ts';
import type { DeadLetterInfo } from '../../shared/redrive/parse.ts';
import { forEachDeadLetter } from '../../shared/redrive/scan.ts';
import type { DeadLetterSubscription } from '../../shared/redrive/subscription.ts';
import { type Html, html } from '../view/html.ts';
import { button, distance, keyLink, named, plural, table } from '../view/parts.ts';
import type { Action, Page, Section, View } from '../view/view.ts';
import { oncePerForm } from './form-once.ts';

const lettersAtOnce = 50;
/** In which the letters of a form are looked for: so many times 50. */
const mostPulls = 20;
/** After which a subscription that sends nothing counts as empty; a letter that was given back may come again later, by the subscription's retry policy. */
const [waitMs, waitAgainMs] = [2_000, 10_000];

const page: Page = async (view, query) => {
  const known = await subscriptionsOf(view);
  const subscription = query.get('subscription') ?? (known.length === 1 ? (known[0] ?? '') : '');
  const tab = (name: string) =>
    html`<a href="?${new URLSearchParams({ subscription: name }).toString()}"${name === subscription && html` aria-current="true"`}>${name}</a>`;
  return html`
<h1>Dead letters</h1>
<p class="hint">Messages that could not be handled. They lie in a subscription, and stay there while you look: what is fetched is given back at once.</p>
${known.length > 0 && html`<nav class="tabs" aria-label="Subscriptions">${known.map(tab)}</nav>`}
<form class="line"><label>Subscription <input name="subscription" value="${subscription}" required></label><button class="quiet">Choose</button></form>
${
  subscription !== '' &&
  html`<form method="post"><input type="hidden" name="action" value="letters.fetch"><input type="hidden" name="subscription" value="${subscription}"><button class="main">Fetch up to ${lettersAtOnce}</button></form>`
}`;
};

/** Subscriptions of the topics that dead letters go to, by their ids; none where nobody may list them. */
async function subscriptionsOf({ pubsub, settings }: View): Promise<readonly string[]> {
  const [all] = await pubsub.getSubscriptions({ autoPaginate: false, pageSize: 1_000 }).catch(() => [[]]);
  const idOf = (name = '') => name.slice(name.lastIndexOf('/') + 1);
  const topics = new Set([
    defaultDeadLetterTopic,
    idOf(settings.DEAD_LETTER_TOPIC),
    ...all.map(({ metadata }) => idOf(metadata?.deadLetterPolicy?.deadLetterTopic ?? '')),
  ]);
  return all.filter(({ metadata }) => topics.has(idOf(metadata?.topic ?? ''))).map(({ name }) => idOf(name));
}

/** Letters that one decision fits. */
type Group = Pick<DeadLetterInfo, 'reason' | 'source'> & { readonly consumer: string; readonly letters: readonly DeadLetterInfo[] };

/** By reason, subscription and consumer, the largest group first. */
function groupsOf(letters: readonly DeadLetterInfo[]): readonly Group[] {
  const groups = new Map<string, Group & { readonly letters: DeadLetterInfo[] }>();
  for (const letter of letters) {
    const { reason, source } = letter;
    const consumer = letter.evidence?.consumer ?? '';
    const name = JSON.stringify([reason, source, consumer]);
    const group = groups.get(name) ?? { reason, source, consumer, letters: [] };
    groups.set(name, group);
    group.letters.push(letter);
  }
  return [...groups.values()].sort((a, b) => b.letters.length - a.letters.length);
}

/** Why a subscription is not looked into. Where it gives messages up itself, each look would count as a delivery that failed. */
async function refusalOf({ pubsub }: View, subscription: string): Promise<string | undefined> {
  const [{ deadLetterPolicy }] = await pubsub.subscription(subscription).getMetadata();
  const topic = deadLetterPolicy?.deadLetterTopic;
  return topic
    ? `${subscription} makes dead letters itself, after ${deadLetterPolicy.maxDeliveryAttempts} deliveries, and a look would count as one. They go to ${topic}: look into a subscription of that.`
    : undefined;
}

const fetchLetters: Action = async (view, form) => {
  const subscription = form.get('subscription') ?? '';
  const refusal = await refusalOf(view, subscription);
  if (refusal !== undefined) return { kind: 'refused', text: refusal, about: { subscription } };
  const found: DeadLetterInfo[] = [];
  const letters = searched(deadLetterSubscription(view.pubsub, subscription, { waitMs }), 1);
  await forEachDeadLetter({ deadLetters: letters, messageIds: new Set(), limit: lettersAtOnce }, async (pulled) => {
    found.push(pulled.info);
    return false;
  });
  const about = { subscription, letters: found.length };
  if (found.length === 0) return { kind: 'done', text: `${subscription} sent none for ${waitMs / 1_000} s.`, about };
  const nowMs = view.system.clock.nowMs();
  const groups = groupsOf(found).map((group) => groupOf(view, subscription, group, nowMs));
  return {
    kind: 'done',
    text: html`<p>${plural(found.length, 'letter')}, given back at once.</p>${groups}`,
    about,
  };
};

function groupOf(view: View, subscription: string, { reason, source, consumer, letters }: Group, nowMs: number): Html {
  const rows = letters.map(({ deadLetter, key, firstPublishedMs, attempts, detail, evidence }) => [
    deadLetter.messageId,
    key !== '' && keyLink(key),
    firstPublishedMs !== undefined && distance(firstPublishedMs, nowMs),
    attempts,
    evidence ? '' : detail,
  ]);
  return html`
<section class="group">
<h2>${reason} <small>${plural(letters.length, 'letter')} of ${source === '' ? 'unknown source' : named(source.slice(source.lastIndexOf('/') + 1))}${consumer !== '' && html`, known to consumer ${named(consumer)}`}</small></h2>
${decisionForm(view, { subscription, consumer, reason, ids: letters.map(({ deadLetter }) => deadLetter.messageId) })}
<details><summary>Letters</summary>${table(['Message id', 'Key', 'First published', 'Attempts', 'Why'], rows)}</details>
</section>`;
}

type Decision = Pick<Group, 'reason'> & { readonly subscription: string; readonly consumer: string; readonly ids: readonly string[] };

/** First it is tried, which changes nothing. */
const decisionForm = (view: View, { subscription, consumer, reason, ids }: Decision): Html | undefined =>
  view.may('letters.redrive')
    ? html`
<form method="post" class="line">
<input type="hidden" name="action" value="letters.try"><input type="hidden" name="subscription" value="${subscription}"><input type="hidden" name="ids" value="${ids.join(' ')}">
<label>Topic, if not their own <input name="topic"></label>
${consumer === '' && html`<label>Consumer, whose attempts begin anew <input name="consumer" value="${view.settings.CONSUMER}"></label>`}
<button class="main" name="as" value="accept-new">Send again …</button><button class="quiet" name="as" value="keep-old">${reason === 'attempts' ? 'Drop without handling' : 'Keep what is done'} …</button>
</form>`
    : undefined;

/** Ends a search once all that were asked for have come, and after so many pulls. */
function searched(letters: DeadLetterSubscription, pulls: number, ids: readonly string[] = []): DeadLetterSubscription {
  const missing = new Set(ids);
  let left = pulls;
  return {
    ...letters,
    async pull(most) {
      if (left === 0 || (ids.length > 0 && missing.size === 0)) return [];
      left -= 1;
      const pulled = await letters.pull(most);
      for (const { messageId } of pulled) missing.delete(messageId);
      return pulled;
    },
  };
}

/** Redis must pass its checks before records are changed in it. The console's own runtime only reads there, and skips them. */
async function checkedRedrive({ runtime, environment, settings, database, log }: View, request: RedriveRequest) {
  const { keyStore, postgres } = runtime.config;
  if (keyStore === 'database') return runtime.redrive(request);
  const checked = openRuntime(configOf('redrive', { ...environment, ...settings }, { database, postgres }), { log, database });
  return checked.redrive(request).finally(checked.close);
}

/** Tries or does what was decided for the letters of a form. */
const decided =
  (dryRun: boolean): Action =>
  async (view, form) => {
    const as = form.get('as') as Redrive;
    if (as !== 'accept-new' && as !== 'keep-old')
      throw new ToolkitError('MALFORMED_MESSAGE', 'the form says neither accept-new nor keep-old');
    const ids = (form.get('ids') ?? '').split(' ').filter((id) => id !== '');
    const [subscription, topic, consumer] = ['subscription', 'topic', 'consumer'].map((name) => form.get(name)?.trim() ?? '') as [
      string,
      string,
      string,
    ];
    const about = { subscription, as, letters: ids.length };
    const refusal = ids.length === 0 ? 'The form names no letter.' : await refusalOf(view, subscription);
    if (refusal !== undefined) return { kind: 'refused', text: refusal, about };
    const { settings, system } = view;
    const owner = consumer || settings.CONSUMER;
    const fates: (readonly [DeadLetterInfo, string])[] = [];
    const counts = await checkedRedrive(view, {
      deadLetters: searched(deadLetterSubscription(view.pubsub, subscription, { waitMs: waitAgainMs }), mostPulls, ids),
      messageIds: new Set(ids),
      limit: ids.length,
      consumer: owner,
      keyOf: owner ? keyOfSetting(settings.DEDUP_KEY) : undefined,
      as,
      topic: topic || undefined,
      dryRun,
      report: (found, fate) => fates.push([found, fate]),
    });
    const again = {
      action: 'letters.redrive',
      label: as === 'accept-new' ? 'Send them again' : 'Drop them',
      fields: { form: system.randomId(), as, subscription, topic, consumer, ids: ids.join(' ') },
    };
    const done = counts.accepted + counts.kept + (counts.dropped ?? 0);
    return {
      kind: dryRun || done > 0 ? 'done' : 'nothing',
      text: html`
<p>${summary(fates.length, ids.length, dryRun ? 'Nothing is changed yet.' : `${plural(done, 'letter')} ${as === 'accept-new' ? 'sent again' : 'dropped'}.`)}</p>
${
  fates.length > 0 &&
  table(
    ['Message id', 'Key', 'Outcome'],
    fates.map(([{ deadLetter, key }, fate]) => [deadLetter.messageId, key !== '' && keyLink(key), fate]),
  )
}
${dryRun && fates.some(([, fate]) => !fate.startsWith('left')) && html`<div class="buttons">${button(view, again, 'danger')}</div>`}`,
      about: { ...about, ...(!dryRun && { after: counts }) },
    };
  };

/** A letter that does not come was decided by somebody else, or is held by a program. */
const summary = (found: number, asked: number, what: string): string =>
  found === asked
    ? what
    : `${what} ${plural(asked - found, 'letter')} of ${asked} did not come: decided already, or held by a program for a moment.`;

export const deadLetters: Section = {
  path: 'dead-letters',
  title: 'Dead letters',
  page,
  actions: { 'letters.redrive': oncePerForm(decided(false)) },
  looks: { 'letters.fetch': fetchLetters, 'letters.try': decided(true) },
};
