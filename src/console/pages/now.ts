import type { BlockedRow, Some } from '../../shared/store/inspection.ts';
import type { HungRow } from '../reads/decide.ts';
import { type NowAnswer, readNow } from '../reads/now.ts';
import { type Html, html, link, type Shown } from '../view/html.ts';
import { distance, failureText, keyLink, lengthOf, linkTo, named, plural, streamLink, table, topicName } from '../view/parts.ts';
import type { Page, Section } from '../view/view.ts';

const page: Page = async (view) => {
  const answer = await view.read(readNow);
  const needs = needsOf(answer).filter((need) => need !== undefined);
  return html`
<h1>Now</h1>
<div id="now" data-live>
${needs.length > 0 ? needs : nothing}
${lateness(answer)}
</div>`;
};

const nothing = html`
<section class="why good">
<p>Nothing needs you.</p>
<span class="hint">No stream stands still, no message fails, and nothing is overdue. What was given up lies in the ${linkTo('dead-letters', {}, 'dead letters')}.</span>
</section>`;

/** What somebody has to look at, the gravest first. */
function needsOf({
  stopped,
  waiting,
  failing,
  hung,
  unpublished,
  dead,
  overdue,
  unswept,
  queues,
  nowMs,
}: NowAnswer): readonly (Html | undefined)[] {
  const ago = (atMs: number) => distance(atMs, nowMs);
  const stillQueues = queues.filter(({ state }) => state !== 'running');
  return [
    list(stopped, {
      tone: 'bad',
      title: ['stream stands still', 'streams stand still'],
      head: ['Stream', 'Consumer', 'Number', 'Why', 'Since'],
      cells: (row) => [streamLink(row.stream, row.consumer), row.consumer, row.seq, why(row), ago(row.sinceMs)],
    }),
    unswept.length > 0 ? noSweeps(unswept) : undefined,
    list(
      { rows: stillQueues, isMore: false },
      {
        tone: 'bad',
        title: ['queue does not run, so that delayed messages do not come', 'queues do not run, so that delayed messages do not come'],
        head: ['Queue', 'State'],
        cells: ({ queue, state }) => [named(queue), state],
      },
    ),
    list(waiting, {
      tone: 'wait',
      title: ['stream waits for a number that has not come', 'streams wait for a number that has not come'],
      head: ['Stream', 'Consumer', 'Lowest here', 'Since'],
      cells: ({ stream, consumer, seq, parkedAtMs }) => [streamLink(stream, consumer), consumer, seq, ago(parkedAtMs)],
    }),
    list(failing, {
      tone: 'bad',
      title: ['message fails each time it comes', 'messages fail each time they come'],
      all: link('once'),
      head: ['Message', 'Consumer', 'Attempts', 'Why', 'Last'],
      cells: ({ key, consumer, attempts, failure }) => [keyLink(key), consumer, attempts, failureText(failure), ago(failure.failedAtMs)],
    }),
    list(hung, { tone: 'wait', title: ['run does not end', 'runs do not end'], all: link('once'), ...hungCells(nowMs) }),
    list(unpublished, {
      tone: 'bad',
      title: ['message should have been published', 'messages should have been published'],
      all: link('outbox'),
      head: ['Message', 'Topic', 'Due', 'Tries'],
      cells: ({ key, topic, nextAttemptAtMs: atMs, attempts }) => [
        keyLink(key),
        topicName(topic),
        atMs !== undefined && ago(atMs),
        attempts,
      ],
    }),
    list(overdue, {
      tone: 'bad',
      title: ['delayed message is overdue', 'delayed messages are overdue'],
      all: link('delayed'),
      head: ['Message', 'Topic', 'Due'],
      cells: ({ key, id, target, dueAtMs }) => [keyLink(key || id), topicName(target), ago(dueAtMs)],
    }),
    list(dead, {
      tone: 'plain',
      title: ['message was refused by its topic', 'messages were refused by their topics'],
      all: link('outbox', { list: 'dead' }),
      head: ['Message', 'Topic', 'Written'],
      cells: ({ key, topic, writtenAtMs }) => [keyLink(key), topicName(topic), ago(writtenAtMs)],
    }),
  ];
}

/** Also for the page that has them all. */
export const hungCells = (nowMs: number) => ({
  head: ['Message', 'Consumer', 'Stream', 'Attempt', 'Began', 'Its process'],
  cells: ({ key, consumer, stream, attempts, sinceMs, leftAtMs }: HungRow): readonly Shown[] => [
    keyLink(key),
    consumer,
    stream !== undefined && streamLink(stream, consumer),
    attempts,
    distance(sinceMs, nowMs),
    leftAtMs === undefined ? 'works on it' : html`died ${distance(leftAtMs, nowMs)}`,
  ],
});

function why({ lane, reason, failure }: BlockedRow): Shown {
  if (lane !== undefined) return html`goes to ${named(lane)}`;
  if (reason === 'epoch') return 'new counter';
  return failure ? failureText(failure) : 'failed too often';
}

const noSweeps = (consumers: readonly string[]): Html => html`
<section class="why bad">
<p>No sweep looks at what is parked at ${consumers.join(', ')}.</p>
<span class="hint">Sweeps run by Cloud Scheduler for the function, or in a process that subscribes. Without them a stream that is freed may not go on.</span>
</section>`;

type List<Row> = {
  readonly tone: 'bad' | 'wait' | 'plain';
  /** Behind the number of rows: for one, and for several. */
  readonly title: readonly [string, string];
  /** The page that has them all. */
  readonly all?: string;
  readonly head: readonly string[];
  readonly cells: (row: Row) => readonly Shown[];
};

function list<Row>({ rows, isMore }: Some<Row>, { tone, title, all, head, cells }: List<Row>): Html | undefined {
  if (rows.length === 0) return undefined;
  const text = `${isMore ? 'More than ' : ''}${plural(rows.length, ...title)}`;
  return html`
<section class="why ${tone}">
<p>${all === undefined ? text : html`<a href="${all}">${text}</a>`}</p>
${table(head, rows.map(cells))}
</section>`;
}

function lateness({ lateness: of }: NowAnswer): Html | undefined {
  if (!of) return undefined;
  const text = `${plural(of.count, 'delayed message')} came in this hour and the one before: half of them within ${lengthOf(of.p50Ms)} of their time, 99 % within ${lengthOf(of.p99Ms)}.`;
  return html`<p class="hint">${text}</p>`;
}

export const now: Section = { path: '', title: 'Now', page };
