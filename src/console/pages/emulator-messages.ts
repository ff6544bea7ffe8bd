import type { HistoryEvent } from '../../emulator/pubsub/history.ts';
import type { Emulator } from '../../emulator/server.ts';
import { diagnosisOf, toneOf } from '../view/diagnosis.ts';
import { type Html, html } from '../view/html.ts';
import { distance, form, instant, linkTo, named, pager, plural, table } from '../view/parts.ts';
import type { Action, Page, Section, View } from '../view/view.ts';
import { shortName } from './emulator-names.ts';
import { emulatorOf } from './emulator-time.ts';
import { shownBody } from './message-actions.ts';

const perPage = 50;
const [mostKeys, outcomeReads] = [4, 60];

const page: Page = async (view, query) => {
  const message = query.get('message');
  if (message !== null) return life(view, message);
  const emulator = emulatorOf(view);
  const subscription = query.get('subscription') ?? '';
  if (!isThere(emulator, subscription))
    return html`<h1>Messages</h1><p class="notice">Subscription not found.</p>`;
  const nowMs = emulator.time.nowMs();
  const found = emulator.pubsub.messages(subscription, {
    after: query.get('after') ?? undefined,
    limit: perPage,
  });
  const pulls = emulator.pubsub.pulls().find(({ name }) => name === subscription);
  const rows = found.map(
    ({ message: { messageId, publishTime, orderingKey, data }, deliveryAttempts, lease }) => [
      linkTo('emulator-messages', { message: messageId }, messageId),
      distance(Number(publishTime.seconds) * 1_000 + publishTime.nanos / 1_000_000, nowMs),
      orderingKey && named(orderingKey),
      `${data.length} B`,
      deliveryAttempts,
      lease && instant(lease.untilMs),
    ],
  );
  return html`
<h1>${named(shortName(subscription, view))}</h1>
<div id="messages" data-live>
<p class="hint">Backlog: ${plural(emulator.pubsub.backlog(subscription), 'unacknowledged message')}${pulls && !pulls.isPush && ` · ${plural(pulls.openPulls, 'open pull')}`}</p>
${rows.length > 0 && table(['Message', 'Published', 'Ordering key', 'Size', 'Deliveries', 'Leased until'], rows)}
${pager('emulator-messages', query, found.length < perPage ? undefined : found.at(-1)?.message.messageId)}
</div>`;
};

const isThere = ({ pubsub }: Emulator, subscription: string) =>
  pubsub.subscriptions().some(({ name }) => name === subscription);

/** The events that are not shown under their own names. */
const eventNames: Partial<Record<HistoryEvent['kind'], string>> = {
  expired: 'ack deadline missed',
  dead: 'dead-lettered',
};

/** Renders a message's history in the emulator, and where the message is waiting. */
async function life(view: View, messageId: string): Promise<Html> {
  const { pubsub } = emulatorOf(view);
  const events = pubsub.history(messageId);
  const steps = events.map(
    ({ kind, fault, atMs, resource }) =>
      html`<li class="${kind}"><b>${fault ?? eventNames[kind] ?? kind}</b> ${instant(atMs)} ${linkOf(resource, view)}</li>`,
  );
  const isHeld = view.showsPayloads && heldMessage(emulatorOf(view), messageId) !== undefined;
  return html`
<h1>${named(messageId)}</h1>
<div id="life" data-live>
${steps.length > 0 ? html`<ol class="steps">${steps}</ol>` : html`<p class="hint">No events. The emulator keeps only the last 10,000 events of all messages.</p>`}
${await Promise.all(keysOf(events).map((key) => outcomes(view, key)))}
</div>
${isHeld && form({ action: 'emulator.message', label: 'Show body', fields: { message: messageId } }, 'quiet')}`;
}

/** A message without a key of its own has one for each subscription. */
function keysOf(events: readonly HistoryEvent[]): readonly string[] {
  const own = events[0]?.key;
  if (own?.trim()) return [own];
  const keys = events
    .filter(({ kind }) => kind === 'delivered')
    .map(({ resource, messageId }) => `${resource}/${messageId}`);
  return [...new Set(keys)].slice(0, mostKeys);
}

/** A worker also acks a message that it has stored for a retry, or as a dead letter. */
async function outcomes(view: View, key: string): Promise<Html | false> {
  const { lives, nowMs } = await view.read('message', key, undefined, { reads: outcomeReads });
  const panels = lives.map(
    ({ consumer, diagnosis }) => html`
<section class="why ${toneOf(diagnosis)}">
${consumer !== undefined && html`<h2>${named(consumer)}</h2>`}
${diagnosisOf(diagnosis, nowMs)}
<div class="buttons">${linkTo('message', { key }, 'Open the message')}</div>
</section>`,
  );
  return lives.length > 0 && html`<h2>Key ${named(key)}</h2>${panels}`;
}

const linkOf = (resource: string, view: View) =>
  resource.includes('/subscriptions/')
    ? linkTo(
        'emulator-messages',
        { subscription: resource },
        html`<bdi>${shortName(resource, view)}</bdi>`,
      )
    : html`<bdi>${shortName(resource, view)}</bdi>`;

/** Finds a message by id. The emulator keeps a message only while a subscription awaits its ack. */
function heldMessage({ pubsub }: Emulator, messageId: string) {
  const after = String(Number(messageId) - 1);
  const firsts = pubsub
    .subscriptions()
    .map(({ name }) => pubsub.messages(name, { after, limit: 1 })[0]?.message);
  return firsts.find((message) => message?.messageId === messageId);
}

const showMessage: Action = async (view, posted) => {
  const messageId = posted.get('message') ?? '';
  const about = { messageId };
  if (!view.showsPayloads)
    return { kind: 'refused', text: 'This console shows no payloads.', about };
  const held = heldMessage(emulatorOf(view), messageId);
  if (!held)
    return {
      kind: 'nothing',
      text: 'Every subscription has acked it, so it is no longer stored.',
      about,
    };
  return { kind: 'done', text: shownBody(held.data, held.attributes), about };
};

export const emulatorMessages: Section = {
  path: 'emulator-messages',
  title: 'Messages',
  page,
  looks: { 'emulator.message': showMessage },
  under: 'emulator',
  needsEmulator: true,
};
