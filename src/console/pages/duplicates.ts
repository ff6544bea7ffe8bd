import type { DuplicatesHour } from '../../operator/reports/duplicates.ts';
import { type Html, html } from '../view/html.ts';
import { empty, grouped, instant, numberColumn, table } from '../view/parts.ts';
import type { Page } from '../view/view.ts';

export const duplicates: Page = async (view) => {
  const { rows, isMore, nowMs } = await view.read('duplicates');
  if (rows.length === 0 && !isMore) return empty('No duplicates in the last 24 hours.');
  return html`
<p class="hint">Duplicates that were detected in the last 24 hours. They need no action.</p>
${bars(rows, nowMs)}${table(['Kind', numberColumn('Duplicates'), 'Cause'], totals(rows))}
${isMore && html`<p class="cut">Showing only the latest hours; there are more.</p>`}`;
};

const meanings: Readonly<Record<string, string>> = {
  redelivery: 'Pub/Sub redelivered the message',
  publisher_retry: 'a publisher sent the same message twice',
  hop: 'it arrived again through a delay or a dead letter',
  zombie: 'a handler finished after its lease had expired',
};

function totals(rows: readonly DuplicatesHour[]) {
  const sums = new Map<string, number>();
  for (const { counts } of rows)
    for (const [kind, number] of Object.entries(counts))
      sums.set(kind, (sums.get(kind) ?? 0) + number);
  return [...sums].map(([kind, number]) => [kind, grouped(number), meanings[kind]]);
}

const hours = 24;
const hourMs = 3_600_000;

/** A chart of duplicates, with one bar per hour. */
function bars(rows: readonly DuplicatesHour[], nowMs: number): Html {
  const firstMs = (Math.floor(nowMs / hourMs) - hours + 1) * hourMs;
  const heights = Array.from({ length: hours }, () => 0);
  for (const { hourAtMs, counts } of rows) {
    const index = Math.round((hourAtMs - firstMs) / hourMs);
    if (heights[index] !== undefined)
      heights[index] += Object.values(counts).reduce((sum, number) => sum + number, 0);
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
