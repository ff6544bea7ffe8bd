import { median } from '../measure/figures.ts';
import type { MeasuredPart } from './table.ts';

const layout = { width: 680, left: 270, barsWidth: 370, top: 50, rowHeight: 30, ticks: 4 };

/** A bar chart of a part's rates, in SVG. */
export function chartOf({ title, column, sides }: MeasuredPart): string {
  const { width, left, barsWidth, top, rowHeight, ticks } = layout;
  const bars = sides
    .map(({ label, results }) => ({ label, rate: median(results.map((one) => one.perSecond)) }))
    .sort((one, other) => other.rate - one.rate);
  const step = 500 * Math.ceil((bars[0]?.rate ?? 1) / ticks / 500);
  const lengthOf = (rate: number) => Math.round((barsWidth * rate) / (ticks * step));
  const bottom = top + bars.length * rowHeight;
  const height = bottom + 36;
  const heading = `${title}, ${column}: messages per second`;
  const elements = [
    `<title>${heading}</title>`,
    `<rect width="${width}" height="${height}" rx="10" fill="#f8fafc" />`,
    `<text x="${width / 2}" y="30" font-weight="600">${heading}</text>`,
    ...Array.from({ length: ticks + 1 }, (_, tick) => tick * step).flatMap((rate) => [
      `<path d="M${left + lengthOf(rate)} ${top}V${bottom}" stroke="#cbd5e1" />`,
      `<text x="${left + lengthOf(rate)}" y="${bottom + 20}">${rate.toLocaleString('en')}</text>`,
    ]),
    ...bars.flatMap(({ label, rate }, index) => {
      const y = top + index * rowHeight + 5;
      const colour = label.startsWith('Toolkit') ? '#2563eb' : '#94a3b8';
      return [
        `<text x="${left - 10}" y="${y + 15}" text-anchor="end">${label}</text>`,
        `<rect x="${left}" y="${y}" width="${lengthOf(rate)}" height="20" fill="${colour}" />`,
      ];
    }),
  ];
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" role="img" font-family="system-ui, sans-serif" font-size="13" text-anchor="middle" fill="#1f2937">
  ${elements.join('\n  ')}
</svg>
`;
}
