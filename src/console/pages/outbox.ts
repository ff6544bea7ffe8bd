import { diagnose } from '../../operator/diagnosis/decide.ts';
import type { EntryRow } from '../../shared/backends/store/inspection.ts';
import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import { diagnosisOf, toneOf } from '../view/diagnosis.ts';
import { html, link } from '../view/html.ts';
import {
  distance,
  empty,
  keyLink,
  lookButton,
  numberColumn,
  pager,
  type Row,
  streamLink,
  table,
  tabs,
  topicName,
} from '../view/parts.ts';
import { diagnosisBadge } from '../view/states.ts';
import type { Page, Section, View } from '../view/view.ts';
import { remedies } from './remedies.ts';

const page: Page = async (view, query) => {
  const isDead = query.get('list') === 'dead';
  const { rows, next, nowMs } = await view.read(
    'outbox',
    isDead ? 'dead' : 'pending',
    query.get('after') ?? undefined,
  );
  const entries = rows.map((entry) => ({
    entry,
    diagnosis: diagnose({ of: 'message', entry, nowMs }),
  }));
  const worst = entries.find(({ diagnosis }) => diagnosis.level === 'problem') ?? entries[0];
  const head = [
    'State',
    'Key',
    'Stream',
    'Topic',
    isDead ? 'Refused' : 'Next attempt',
    numberColumn('Attempts'),
    '',
  ];
  const list =
    worst &&
    html`<section class="why ${toneOf(worst.diagnosis)}">
${diagnosisOf(worst.diagnosis, nowMs, [['Message', keyLink(worst.entry.key)]])}
<div class="buttons">${remedies(view, worst.diagnosis, {})}</div>
</section>
${table(
  head,
  entries.map(({ entry, diagnosis }) => rowOf(view, entry, diagnosis, nowMs)),
)}`;
  return html`
<h1>Outbox</h1>
${tabs('Filter', [
  { label: 'Pending', href: 'outbox', isCurrent: !isDead },
  { label: 'Refused', href: link('outbox', { list: 'dead' }), isCurrent: isDead },
])}
<div id="outbox" data-live>
${list ?? empty(isDead ? 'No topic has refused a message.' : 'No message is pending in the outbox.')}
${pager('outbox', query, next)}
</div>`;
};

function rowOf(view: View, entry: EntryRow, diagnosis: Diagnosis, nowMs: number): Row {
  const { key, stream, seq, topic, nextAttemptAtMs, writtenAtMs, attempts, body } = entry;
  const cells = [
    diagnosisBadge(diagnosis),
    keyLink(key),
    stream !== '' && html`${streamLink(stream)} #${seq}`,
    topicName(topic),
    distance(nextAttemptAtMs ?? writtenAtMs, nowMs),
    attempts,
    html`<div class="buttons">${lookButton(view, body)}</div>`,
  ];
  return { id: `entry ${body}`, isProblem: diagnosis.level === 'problem', cells };
}

export const outbox: Section = {
  path: 'outbox',
  title: 'Outbox',
  page,
  badge: ({ unpublished: count }) => ({ count, tone: 'bad', what: 'overdue' }),
};
