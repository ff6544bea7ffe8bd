import type { Retrying } from '../../operator/reports/runs.ts';
import { failureLine as textOfFailure, withoutDetails } from '../../shared/core/errors.ts';
import { errorAdvice, failureLine } from '../view/failure.ts';
import { type Html, html, link } from '../view/html.ts';
import {
  cutNote,
  distance,
  empty,
  keyLink,
  linkTo,
  named,
  numberColumn,
  pager,
  plural,
  type Row,
  shortCount,
  streamLink,
  table,
  tabs,
} from '../view/parts.ts';
import { problemTable } from '../view/problems.ts';
import { diagnosisBadge, legend } from '../view/states.ts';
import type { Page, Section, View } from '../view/view.ts';
import { duplicates } from './duplicates.ts';
import { letters, wholeNumberIn } from './letters-parts.ts';
import { errorButton } from './message-actions.ts';
import { remedies } from './remedies.ts';

const onlyNote = (consumer: string | undefined, list?: string) =>
  consumer !== undefined &&
  html`<p class="cut">Only consumer ${named(consumer)}. ${linkTo('once', { list }, 'Show all')}</p>`;

/** These lists have no cursor, so `after` is the number of rows on the previous pages. */
const skippedIn = (query: URLSearchParams): number =>
  query.has('after') ? wholeNumberIn(query, 'after') : 0;

const retrying: Page = async (view, query) => {
  const consumer = query.get('consumer') || undefined;
  const [answer, { hung, retrying: total, queued }] = await Promise.all([
    view.read('retrying', consumer, skippedIn(query)),
    view.read('badges'),
  ]);
  const groups = Map.groupBy(answer.rows, ({ failure }) =>
    failure ? textOfFailure(withoutDetails(failure)) : '',
  );
  const panels = [...groups].map(([name, rows]) => groupOf(view, name, rows, answer));
  const inAll =
    consumer === undefined &&
    total &&
    total.count > answer.rows.length &&
    `${shortCount(total)} are retrying in all.`;
  return html`
${onlyNote(consumer)}
${hung.count > 0 && html`<section class="why bad" id="hung"><p>${hung.isExact ? 'Hung' : 'Long-running or hung'} handlers: ${linkTo('once', { list: 'running' }, shortCount(hung))}</p></section>`}
${answer.letters.count > 0 && html`<section class="why wait" id="retried-letters"><p>A retry was requested for ${linkTo('dead-letters', { state: 'retrying', consumer }, letters(answer.letters))} and has not finished.</p><span class="hint">If this count does not fall, check that the service is running.</span></section>`}
${queued && queued.count > 0 && html`<section class="why wait" id="queued"><p>Queued behind an earlier message of their ordering key${consumer !== undefined && ', at all consumers'}: ${shortCount(queued)}</p><span class="hint">They count as retrying, and are not listed. ${linkTo('message', {}, 'Find one by its key')} to see which message it waits for.</span></section>`}
${panels.length > 0 ? panels : answer.letters.count === 0 && empty('No message is being retried.')}
${answer.next === undefined ? cutNote(answer, inAll) : html`${inAll && html`<p class="cut">${inAll}</p>`}${pager('once', query, answer.next)}`}
<p class="hint">Messages that are no longer retried are among the ${linkTo('dead-letters', {}, 'dead letters')}, or ${linkTo('streams', { list: 'blocked' }, 'block their stream')}.</p>`;
};

function groupOf(
  view: View,
  name: string,
  rows: readonly Retrying[],
  { nowMs, isMore }: { readonly nowMs: number; readonly isMore: boolean },
): Html {
  const failure = rows[0]?.failure;
  const head = [
    'State',
    'Key',
    'Consumer',
    'Stream',
    numberColumn('Attempts'),
    'Last failed',
    'Next attempt',
    '',
  ];
  return html`<section class="why wait" id="failed ${name}">
<p><b>${plural(rows.length, 'message')}${isMore && ' on this page'}</b> ${failure ? failureLine(failure) : 'delayed, or waiting for a retry that the handler asked for'}</p>${errorAdvice(failure)}
${table(
  head,
  rows.map((row) => rowOf(view, row, nowMs)),
)}</section>`;
}

function rowOf(
  view: View,
  { consumer, key, stream, attempts, failure, diagnosis, position }: Retrying,
  nowMs: number,
): Row {
  const cursor = position && stream !== undefined ? { consumer, stream, position } : undefined;
  const cells = [
    diagnosisBadge(diagnosis),
    keyLink(key),
    named(consumer),
    stream !== undefined && streamLink(stream, consumer),
    attempts,
    failure && distance(failure.failedAtMs, nowMs),
    diagnosis.dueAtMs === undefined
      ? diagnosis.state === 'retrying' && 'when redelivered'
      : distance(diagnosis.dueAtMs, nowMs),
    html`<div class="buttons">${errorButton(view, diagnosis.failure, { consumer, key })}${remedies(view, diagnosis, { consumer, key, cursor }, 'quiet')}</div>`,
  ];
  return { id: JSON.stringify([consumer, key]), cells };
}

const running: Page = async (view, query) => {
  const consumer = query.get('consumer') || undefined;
  const answer = await view.read('running', consumer, skippedIn(query));
  const cut = html`<p class="cut">Too many handlers are running to search them all, so this consumer may have more.</p>`;
  return html`
${onlyNote(consumer, 'running')}
${answer.rows.length > 0 ? html`${problemTable(answer.rows, answer.nowMs)}${legend(['running', 'hung'])}` : !answer.isMore && empty('No long-running handlers.')}
${pager('once', query, answer.next) ?? (consumer === undefined ? cutNote(answer) : answer.isMore && cut)}
<p class="hint">A first attempt is listed once it has run for a third of its lease: 20 s by default.</p>`;
};

const lists = [
  { name: undefined, label: 'Retrying', list: retrying },
  { name: 'running', label: 'Running', list: running },
  { name: 'duplicates', label: 'Duplicates', list: duplicates },
] as const;

const page: Page = async (view, query) => {
  const current = lists.find(({ name }) => name === query.get('list')) ?? lists[0];
  const isInRedis = view.runtime.config.keyStore === 'redis' && current.name !== 'duplicates';
  return html`
<h1>Failures</h1>
${tabs(
  'Filter',
  lists.map(({ name, label }) => ({
    label,
    href: link('once', { list: name }),
    isCurrent: name === current.name,
  })),
)}
${isInRedis && html`<p class="notice">Not checked: messages whose dedup records are in Redis cannot be listed. ${linkTo('message', {}, 'Find one by its key.')}</p>`}
<div id="once" data-live>${await current.list(view, query)}</div>`;
};

export const failures: Section = {
  path: 'once',
  title: 'Failures',
  page,
  badge: ({ hung, retrying: count }) => [
    { count: hung, tone: 'bad', what: hung.isExact ? 'hung' : 'long-running or hung' },
    { count, tone: 'wait', what: 'retrying' },
  ],
};
