import type { Progress, StreamRow } from '../../operator/reports/decide-streams.ts';
import type { ParkReason } from '../../shared/fifo/store.ts';
import { type Html, html, link } from '../view/html.ts';
import {
  cutNote,
  distance,
  empty,
  grouped,
  linkTo,
  numberColumn,
  pager,
  type Row,
  streamLink,
  table,
  tabs,
  topicName,
} from '../view/parts.ts';
import { problemTable } from '../view/problems.ts';
import { stateBadge } from '../view/states.ts';
import type { Page, Section, View } from '../view/view.ts';
import { countBlocked, groupCards } from './blocked-groups.ts';
import { bulkActions, runPage } from './blocked-run.ts';

/**
 * The most database reads to spend on grouping blocked streams, on the tabs "All" and "Blocked".
 */
const groupReads = { all: 18, blocked: 148 };
/**
 * The table shows at most `mostShown` consumers, and each costs `readsOfConsumer` database reads.
 * Discovering a consumer's name costs up to three more reads.
 */
const [mostShown, readsOfConsumer, manyConsumers] = [3, 50, 8];

const page: Page = async (view, query) => {
  const run = query.get('run');
  if (run !== null) return runPage(view, run);
  const [waiting, isBlocked] = [query.get('waiting'), query.get('list') === 'blocked'];
  // The "Blocked" tab does not list the consumers: finding them and diagnosing the blocked streams
  // would together exceed the page's limit of database reads.
  const consumers = isBlocked ? [] : (await view.read('consumers')).consumers;
  const filters = tabs('Filter', [
    { label: 'All', href: 'streams', isCurrent: waiting === null && !isBlocked },
    { label: 'Blocked', href: link('streams', { list: 'blocked' }), isCurrent: isBlocked },
    ...consumers.map((name) => ({
      label: `Parked at ${name}`,
      href: link('streams', { waiting: name }),
      isCurrent: name === waiting,
    })),
  ]);
  const unused = Math.max(mostShown - consumers.length, 0) * readsOfConsumer;
  const reads = isBlocked ? groupReads.blocked : groupReads.all + unused;
  const groups =
    (isBlocked || waiting === null) &&
    html`<div id="groups" data-live>${groupCards(view, await view.read('blockedGroups', reads))}</div>`;
  return html`<h1>Streams</h1>${filters}${groups}${await (isBlocked ? blocked(view) : waiting === null ? all(view, query, consumers) : parked(view, query))}`;
};

async function blocked(view: View): Promise<Html> {
  const answer = await view.read('blocked');
  const list =
    answer.rows.length > 0 ? problemTable(answer.rows, answer.nowMs) : empty('No blocked streams.');
  return html`<div id="blocked" data-live>${list}${cutNote(answer, 'These have been blocked longest.')}</div>`;
}

export const parkReasons: Readonly<Record<ParkReason, string>> = {
  early: 'arrived before its turn',
  busy: 'arrived while another message was running',
  blocked: 'the stream is blocked',
  epoch: 'belongs to a newer epoch',
  start: 'the start of the stream is not yet known',
};

const parked: Page = async (view, query) => {
  const { rows, next, nowMs } = await view.read(
    'waiting',
    query.get('waiting') ?? '',
    query.get('after') ?? undefined,
  );
  const shown = rows.map(({ stream, consumer, seq, reason, parkedAtMs }) => ({
    id: `stream ${stream}`,
    cells: [
      streamLink(stream, consumer),
      seq,
      parkReasons[reason] ?? reason,
      distance(parkedAtMs, nowMs),
    ],
  }));
  const list =
    rows.length > 0
      ? table(['Stream', 'First parked sequence', 'Reason', 'Parked'], shown)
      : empty('No parked messages.');
  return html`<div id="waiting" data-live>${list}${pager('streams', query, next)}</div>`;
};

async function all(
  view: View,
  query: URLSearchParams,
  consumers: readonly string[],
): Promise<Html> {
  const [prefix, consumer] = [query.get('prefix') ?? '', query.get('consumer') ?? ''];
  const of = consumer || (consumers.length > manyConsumers ? 1 : mostShown);
  const { rows, next, hasMoreConsumers, hasMoreLetters } = await view.read(
    'streams',
    prefix,
    query.get('after') ?? undefined,
    of,
  );
  if (rows.length === 0 && prefix !== prefix.trim())
    return all(
      view,
      new URLSearchParams({ ...Object.fromEntries(query), prefix: prefix.trim() }),
      consumers,
    );
  const options = consumers.map(
    (name) => html`<option value="${name}"${name === consumer && html` selected`}>${name}</option>`,
  );
  const list =
    rows.length > 0
      ? table(
          [
            'Stream',
            'Topic',
            numberColumn('Last sequence', 'The last sequence number that this database assigned'),
            'Consumers',
          ],
          rows.map(rowOf),
        )
      : empty(prefix === '' ? 'No streams yet.' : 'No stream name starts with this prefix.');
  return html`
<form class="line" role="search"><label>Name starts with <input type="search" name="prefix" value="${prefix}"></label>
<label>Consumer <select name="consumer"><option value="">Any</option>${options}</select></label><button>Filter</button></form>
<div id="streams" data-live>${list}${hasMoreConsumers && html`<p class="cut">Not every consumer is shown. Filter by consumer to see the others, and the streams that only they receive.</p>`}${hasMoreLetters && html`<p class="cut">Not every stream with ${linkTo('dead-letters', {}, 'dead letters')} is marked. A stream’s own page names them.</p>`}${pager('streams', query, next)}</div>`;
}

const isStopped = ({ state }: Progress): boolean => state === 'blocked' || state === 'diverted';

const rowOf = ({ stream, next, progress, topic }: StreamRow): Row => ({
  id: `stream ${stream}`,
  isProblem: progress.some(isStopped),
  cells: [
    streamLink(stream, (progress.find(isStopped) ?? progress[0])?.consumer),
    topic !== undefined && topicName(topic),
    next !== undefined && grouped(next - 1),
    progress.map(
      (of) =>
        html`<span class="progress">${linkTo('stream', { stream, consumer: of.consumer }, of.consumer)} ${backlogOf(of)}</span>`,
    ),
  ],
});

function backlogOf(progress: Progress): Html {
  const { last, state, behind } = progress;
  if (isStopped(progress))
    return stateBadge('blocked', { label: state === 'blocked' ? `blocked at ${last + 1}` : state });
  if (state === 'following') return stateBadge('pending', { label: 'new counter' });
  if (progress.hasDeadLetters) return stateBadge('dead', { label: 'has dead letters' });
  if (behind === undefined) return stateBadge('unknown', { label: `done up to ${grouped(last)}` });
  if (behind === 0) return stateBadge('done', { label: 'up to date' });
  return stateBadge('pending', { label: `backlog ${grouped(behind)}` });
}

export const streams: Section = {
  path: 'streams',
  title: 'Streams',
  page,
  actions: bulkActions,
  looks: { 'fifo.countBlocked': countBlocked },
  badge: ({ blocked: count }) => ({ count, tone: 'bad', what: 'blocked' }),
};
