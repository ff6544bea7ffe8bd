import type { RegisteredSubscription } from '../../shared/registry/registry.ts';
import { type Html, html } from './html.ts';
import { grouped } from './parts.ts';

type Activity = NonNullable<RegisteredSubscription['activity']>;

const [bars, barMs] = [12, 300_000];
const [barWidth, tallest, leastVisible] = [10, 24, 2];

/** Charts the last hour in five-minute bars, with failed attempts on top of handled messages. */
export function activityChart({ buckets }: Activity, nowMs: number): Html {
  const first = Math.floor(nowMs / barMs) - bars + 1;
  const counts = Array.from({ length: bars }, (_, index) =>
    // Counts with a future time go into the last bar, because a worker's clock may be ahead of the
    // database's.
    sumOf(
      buckets.filter(
        ({ startMs }) => Math.min(Math.floor(startMs / barMs) - first, bars - 1) === index,
      ),
    ),
  );
  const most = Math.max(...counts.map(({ handled, failed }) => handled + failed));
  const heightOf = (count: number) =>
    count > 0 ? Math.max(Math.round((count / most) * (tallest - leastVisible)), leastVisible) : 0;
  const drawn = counts.map((count, index) => {
    const [handled, failed] = [heightOf(count.handled), heightOf(count.failed)];
    const part = (kind: string, top: number, height: number) =>
      height > 0 &&
      html`<rect class="${kind}" x="${index * barWidth}" y="${tallest - top}" width="${barWidth - 2}" height="${height}"/>`;
    const minutesAgo = Math.round((nowMs - (first + index) * barMs) / 60_000);
    return html`<g><title>From ${minutesAgo} min ago: ${textOf(count)}</title>${part('handled', handled, handled)}${part('failed', handled + failed, failed)}${part('base', -1, 1)}</g>`;
  });
  const total = textOf(sumOf(counts));
  return html`<svg class="activity" viewBox="0 0 ${bars * barWidth} ${tallest + 2}" role="img" aria-label="Last hour: ${total}">${drawn}</svg><small aria-hidden="true">${total}</small>`;
}

type Counts = { readonly handled: number; readonly failed: number };

const sumOf = (all: readonly Counts[]): Counts => ({
  handled: all.reduce((sum, { handled }) => sum + handled, 0),
  failed: all.reduce((sum, { failed }) => sum + failed, 0),
});

const textOf = ({ handled, failed }: Counts): string =>
  `${grouped(handled)} handled, ${grouped(failed)} failed`;
