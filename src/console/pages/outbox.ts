import type { EntryRow } from '../../shared/store/inspection.ts';
import { readOutbox } from '../reads/outbox.ts';
import { html } from '../view/html.ts';
import { button, distance, keyLink, linkTo, lookButton, pager, table, topicName } from '../view/parts.ts';
import type { Page, Section, View } from '../view/view.ts';

const page: Page = async (view, query) => {
  const isDead = query.get('list') === 'dead';
  const { rows, next, nowMs } = await view.read(readOutbox, isDead ? 'dead' : 'overdue', query.get('after') ?? undefined);
  const tab = (list: string | undefined, text: string, isCurrent: boolean) =>
    html`<a href="outbox${list && `?list=${list}`}"${isCurrent && html` aria-current="true"`}>${text}</a>`;
  const why = isDead
    ? 'Their topics refused them for good. Publish what they should have said again, under another key.'
    : 'A relay might have published them a minute ago or more: none runs, or it does not reach their topics.';
  const nothing = isDead ? 'No topic has refused a message.' : 'Nothing waits for longer than a minute.';
  return html`
<h1>Outbox</h1>
<nav class="tabs" aria-label="Which">${tab(undefined, 'Overdue', !isDead)}${tab('dead', 'Refused', isDead)}</nav>
<div id="outbox" data-live>
<p class="hint">${rows.length > 0 ? why : nothing}</p>
${!isDead && rows.length > 0 && html`<div class="buttons">${button(view, { action: 'relay.once', label: 'Publish now', fields: {} })}</div>`}
${
  rows.length > 0 &&
  table(
    ['Message', 'Stream', 'Topic', isDead ? 'Written' : 'Due', 'Tries', ''],
    rows.map((row) => cellsOf(view, row, nowMs)),
  )
}
${pager('outbox', query, next)}
</div>`;
};

const cellsOf = (view: View, { key, stream, seq, topic, nextAttemptAtMs, writtenAtMs, attempts, body }: EntryRow, nowMs: number) => [
  keyLink(key),
  stream !== '' && html`${linkTo('stream', { stream }, html`<bdi class="id">${stream}</bdi>`)} ${seq}`,
  topicName(topic),
  distance(nextAttemptAtMs ?? writtenAtMs, nowMs),
  attempts,
  lookButton(view, body),
];

export const outbox: Section = { path: 'outbox', title: 'Outbox', page };
