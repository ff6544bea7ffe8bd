import type { Figures } from '../measure/figures.ts';
import { printMarkdown } from '../measure/markdown.ts';
import { figureName, type WorkerRow, workerCounts, workerRows } from './workers/rows.ts';

// Prints the figures of `connect` as Markdown tables.

/**
 * The table rows for each unit: a label, and the names of a figure, its baseline and their ratio.
 */
const comparisons = {
  Milliseconds: [
    [
      "Median latency of a message, against Google's client",
      'loneOnceMs',
      'loneBareMs',
      'loneOnceRatio',
    ],
    [
      "Median latency of an ordered message, against Google's client",
      'loneOrderedMs',
      'loneBareMs',
      'loneOrderedRatio',
    ],
  ],
  'Messages per second': [
    [
      'Three processes with one-second handlers, against one process',
      'threeProcessesPerSecond',
      'oneProcessPerSecond',
      'threeProcessesRatio',
    ],
  ],
} as const;

/** A unit, the figures that have this unit, and the suffix of their ratio. */
const workerTables = [
  ['Messages per second', ['perSecond', 'sustainedPerSecond'], 'Ratio'],
  ['95th percentile of latency, ms', ['p95Ms'], 'Ratio'],
  ['Database calls per message', ['calls'], 'CallsRatio'],
  ['Billed operations per message', ['billed'], 'BilledRatio'],
] as const;

const labelOf = ({ store, load, transaction, latencyMs }: WorkerRow): string =>
  [store, load.label, transaction && 'transactions', latencyMs && `${latencyMs} ms of latency`]
    .filter(Boolean)
    .join(', ');

/** Prints the rows that were measured. */
export function printTables(figures: Figures): void {
  const value = (name: string) => {
    const figure = figures[name] ?? Number.NaN;
    return figure.toLocaleString('en', { maximumFractionDigits: figure < 10 ? 1 : 0 });
  };
  const ratio = (name: string) => {
    const figure = figures[name];
    if (typeof figure !== 'number') return '';
    const [min, max] = ['Min', 'Max'].map((end) => figures[name + end]?.toFixed(2));
    return `${figure.toFixed(2)} (${min}–${max})`;
  };

  for (const [unit, rows] of Object.entries(comparisons))
    printMarkdown(
      [unit, 'Toolkit', 'Baseline', 'Ratio (range)'],
      rows
        .filter(([, name]) => name in figures)
        .map(([label, name, baseline, ratioName]) => [
          label,
          value(name),
          value(baseline),
          ratio(ratioName),
        ]),
    );

  const columns = workerCounts.map((count) => (count === 1 ? '1 worker' : `${count} workers`));
  for (const [unit, names, suffix] of workerTables)
    printMarkdown(
      [unit, ...columns, `${columns.at(-1)} ÷ 1 worker (range)`],
      workerRows.flatMap((row) =>
        names
          .filter((figure) => figureName(row, figure, 1) in figures)
          .map((figure) => [
            labelOf(row),
            ...workerCounts.map((count) => value(figureName(row, figure, count))),
            ratio(row.name + suffix),
          ]),
      ),
    );
}
