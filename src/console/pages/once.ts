import type { FailedRow } from '../../shared/store/inspection.ts';
import { endsMessage } from '../reads/life.ts';
import { type DuplicatesHour, readOnce } from '../reads/once.ts';
import { type Html, html } from '../view/html.ts';
import { distance, failureText, grouped, instant, keyLink, linkTo, plural, streamLink, table } from '../view/parts.ts';
import type { Page, Section } from '../view/view.ts';
import { hungCells } from './now.ts';

const page: Page = async (view) => {
  const { failed, hung, duplicates, nowMs } = await view.read(readOnce);
  const groups = Map.groupBy(failed.rows, ({ failure }) => failureText(failure));
  const kinds = totals(duplicates.rows);
  const { head, cells } = hungCells(nowMs);
  return html`
<h1>Once</h1>
<div id="once" data-live>
<h2>What fails now${failed.isMore && html` <small>the first ${failed.rows.length}</small>`}</h2>
${failed.rows.length === 0 && html`<p class="hint">No run that failed waits to be tried again.</p>`}
${[...groups].map(([name, rows]) => group(name, rows, nowMs))}
${view.sources.redis && html`<p class="hint">Of messages whose keys are in Redis no list tells: look for one by its ${linkTo('message', {}, 'key')}.</p>`}
${
  hung.rows.length > 0 &&
  html`
<h2>What does not end${hung.isMore && html` <small>some of it</small>`}</h2>
${table(head, hung.rows.map(cells))}
<p class="hint">A key is free within a minute once its process has ended, and its message runs when it comes again. Where it does not, look at its subscription and its dead letters.</p>`
}
<h2>Duplicates that did no harm <small>in 24 hours${duplicates.isMore && ', in part'}</small></h2>
${kinds.length === 0 ? html`<p class="hint">None came.</p>` : html`${bars(duplicates.rows, nowMs)}${table(['Kind', 'Duplicates', 'What it is'], kinds)}`}
</div>`;
};

function group(name: string, rows: readonly FailedRow[], nowMs: number): Html {
  const cells = rows.map(({ key, consumer, stream, attempts, failure }) => [
    keyLink(key),
    consumer,
    stream !== undefined && streamLink(stream, consumer),
    attempts,
    html`${distance(failure.failedAtMs, nowMs)}${endsMessage(failure) && ', and is a dead letter'}`,
  ]);
  return html`<details open id="failed ${name}"><summary>${plural(rows.length, 'message')}: <b>${name}</b></summary>${table(['Message', 'Consumer', 'Stream', 'Attempts', 'Last'], cells)}</details>`;
}

const meanings: Readonly<Record<string, string>> = {
  redelivery: 'Pub/Sub delivered a message again',
  publisher_retry: 'a publisher sent the same message twice',
  hop: 'it came by way of a delay or a dead letter',
  zombie: 'a run that had lost its lease ended after all',
};

function totals(rows: readonly DuplicatesHour[]) {
  const sums = new Map<string, number>();
  for (const { counts } of rows) for (const [kind, number] of Object.entries(counts)) sums.set(kind, (sums.get(kind) ?? 0) + number);
  return [...sums].map(([kind, number]) => [kind, grouped(number), meanings[kind]]);
}

const hours = 24;
const hourMs = 3_600_000;

/** One bar an hour. */
function bars(rows: readonly DuplicatesHour[], nowMs: number): Html {
  const firstMs = (Math.floor(nowMs / hourMs) - hours + 1) * hourMs;
  const heights = Array.from({ length: hours }, () => 0);
  for (const { hourAtMs, counts } of rows) {
    const index = Math.round((hourAtMs - firstMs) / hourMs);
    if (heights[index] !== undefined) heights[index] += Object.values(counts).reduce((sum, number) => sum + number, 0);
  }
  const highest = Math.max(...heights, 1);
  const bar = (number: number, index: number) => {
    const height = (number / highest) * 78;
    const from = new Date(firstMs + index * hourMs).toISOString().slice(11, 16);
    return html`<rect x="${index * 10}" y="${80 - height}" width="8" height="${height}"><title>${from} UTC: ${grouped(number)}</title></rect>`;
  };
  return html`<svg class="bars" viewBox="0 0 240 80" preserveAspectRatio="none" role="img" aria-label="Duplicates by hour">${heights.map(bar)}</svg>
<p class="hint axis">${instant(firstMs)}<span>now</span></p>`;
}

export const once: Section = { path: 'once', title: 'Once', page };
