import { type Progress, readConsumers, readStreams, readWaiting, type StreamRow } from '../reads/streams.ts';
import { type Html, html } from '../view/html.ts';
import { distance, grouped, linkTo, pager, streamLink, table, topicName } from '../view/parts.ts';
import type { Page, Section } from '../view/view.ts';

const page: Page = async (view, query) => {
  const [prefix, after, waiting] = [query.get('prefix') ?? '', query.get('after') ?? undefined, query.get('waiting')];
  const { consumers } = await view.read(readConsumers);
  const tabs = [
    html`<a href="streams"${waiting === null && html` aria-current="true"`}>All</a>`,
    ...consumers.map((name) => {
      const current = name === waiting && html` aria-current="true"`;
      return html`<a href="?${new URLSearchParams({ waiting: name }).toString()}"${current}>Waiting at ${name}</a>`;
    }),
  ];
  const head = html`<h1>Streams</h1><nav class="tabs" aria-label="Which">${tabs}</nav>`;
  if (waiting !== null) {
    const { rows, next, nowMs } = await view.read(readWaiting, waiting, after);
    const cells = rows.map(({ stream, consumer, seq, reason, parkedAtMs }) => [
      streamLink(stream, consumer),
      seq,
      reason,
      distance(parkedAtMs, nowMs),
    ]);
    const list =
      rows.length > 0
        ? table(['Stream', 'Lowest parked number', 'Why', 'Since'], cells)
        : html`<p class="hint">No message is parked there.</p>`;
    return html`${head}<div id="waiting" data-live>${list}${pager('streams', query, next)}</div>`;
  }
  const { rows, next } = await view.read(readStreams, prefix, after);
  const list =
    rows.length > 0
      ? table(['Stream', 'Numbers given', 'Consumers', 'Topic'], rows.map(cellsOf))
      : html`<p class="hint">${prefix === '' ? 'Nobody has numbered a message yet.' : 'No stream begins like this.'}</p>`;
  return html`${head}
<form class="line" role="search"><label>Begins with <input type="search" name="prefix" value="${prefix}"></label><button>Find</button></form>
<div id="streams" data-live>${list}${pager('streams', query, next)}</div>`;
};

const cellsOf = ({ stream, next, progress, topic }: StreamRow) => [
  linkTo('stream', { stream, consumer: progress[0]?.consumer }, html`<bdi class="id">${stream}</bdi>`),
  grouped(next - 1),
  html`<div>${progress.map((of) => progressOf(stream, of))}</div>`,
  topic !== undefined && topicName(topic),
];

function progressOf(stream: string, { consumer, last, state, behind }: Progress): Html {
  const far = behind === undefined ? 'another counter' : behind === 0 ? 'all done' : `${grouped(behind)} behind`;
  const tone = state === 'blocked' || state === 'diverted' ? 'bad' : behind === 0 ? 'good' : 'wait';
  return html`<span class="progress ${tone}">${linkTo('stream', { stream, consumer }, consumer)} at ${last}, ${state === 'idle' || state === 'held' ? far : state}</span>`;
}

export const streams: Section = { path: 'streams', title: 'Streams', page };
