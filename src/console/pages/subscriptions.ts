import type { ProblemGroup } from '../../shared/core/diagnosis.ts';
import type { Overview, OverviewRow } from '../../shared/overview/overview.ts';
import { type Html, html, link } from '../view/html.ts';
import {
  countCell,
  distance,
  empty,
  lengthOf,
  named,
  numberColumn,
  pager,
  type Row,
  table,
  topicName,
} from '../view/parts.ts';
import { diagnosisBadge, meanings, stateBadge } from '../view/states.ts';

const columns = [
  'Subscription',
  'State',
  numberColumn('Running', 'Handlers that have run for 20 s or longer, and retries under way'),
  numberColumn(
    'Retrying',
    'Failed messages that will be retried, and dead letters whose retry was requested',
  ),
  numberColumn('Parked', meanings.parked),
  numberColumn('Delayed', 'Delayed messages for its topic'),
  numberColumn('Dead letters'),
  numberColumn('Oldest', 'Age of the oldest running, retrying or parked message'),
  'Service last seen',
];

/** The table of the overview. Each count links to its list. */
export function subscriptionTable(
  { rows, next, nowMs }: Overview,
  groups: readonly ProblemGroup[],
  query: URLSearchParams,
): Html {
  if (rows.length === 0)
    return empty('No subscriptions yet. Check the project and the database in the bar above.');
  return html`${table(
    columns,
    rows.map((row) => rowOf(row, groups, nowMs)),
  )}${pager('', query, next)}
<p class="legend"><span><b>Running</b>: for 20 s or longer, or as a retry</span><span><b>Parked</b>: ${meanings.parked}</span><span><b>?</b>: could not be counted</span></p>`;
}

function rowOf(row: OverviewRow, groups: readonly ProblemGroup[], nowMs: number): Row {
  const { consumer, name, registered, oldestAtMs } = row;
  const worst = groups
    .flatMap(({ problems }) => problems)
    .find((problem) => problem.consumer === consumer);
  const problem =
    (registered?.status === 'down' && stateBadge('blocked', { label: 'no service' })) ||
    (worst && diagnosisBadge(worst.diagnosis)) ||
    (Boolean(row.deadLetters?.count) &&
      stateBadge('dead', { label: 'dead letters', isProblem: true }));
  const details = [
    registered?.topic && html`topic ${topicName(registered.topic)}`,
    registered?.delivery,
    name !== consumer && html`consumer ${named(consumer)}`,
  ];
  const cells = [
    html`<b>${named(name)}</b><br><small>${details.filter(Boolean).map((detail, index) => html`${index > 0 && ' · '}${detail}`)}</small>`,
    // The problems are cut to a few rows, and the count is not.
    problem || (Boolean(row.retrying?.count) && stateBadge('retrying')),
    countCell(row.running, { href: link('once', { list: 'running', consumer }) }),
    countCell(row.retrying, { href: link('once', { consumer }), tone: 'wait' }),
    countCell(row.parked, { href: link('streams', { waiting: consumer }) }),
    countCell(row.delayed, { href: link('delayed', { topic: registered?.topic }) }),
    countCell(row.deadLetters, { href: link('dead-letters', { consumer }), tone: 'bad' }),
    oldestAtMs !== undefined && lengthOf(Math.max(nowMs - oldestAtMs, 1_000)),
    registered
      ? html`${distance(registered.lastSeenAtMs, nowMs)}<br><small>${registered.status === 'idle' && 'idle · '}version ${registered.version}</small>`
      : html`<small>not registered</small>`,
  ];
  return { id: JSON.stringify([consumer, name]), isProblem: problem !== false, cells };
}
