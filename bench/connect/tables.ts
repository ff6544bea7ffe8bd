import type { Figures } from '../measure/figures.ts';
import { printMarkdown } from '../measure/markdown.ts';
import { figureName, type WorkerRow, workerCounts, workerRows } from './workers/rows.ts';

// The Markdown tables of bench/README.md.

/** A label and a figure's name. */
type Named = readonly [string, string];

/** A label, the figure, its ratio and the baseline. */
const comparisons: readonly (readonly [...Named, string, Named])[] = [
  ['Single message, median ms', 'loneOnceMs', 'loneOnceRatio', ['bare client', 'loneBareMs']],
  [
    'Single ordered message, median ms',
    'loneOrderedMs',
    'loneOrderedRatio',
    ['bare client', 'loneBareMs'],
  ],
  [
    'Delay lateness at 200/s, p99 ms',
    'latenessP99MsLedger',
    'latenessRatio',
    ['without ledger', 'latenessP99Ms'],
  ],
  [
    '`fifo` function, messages/s',
    'fifoFunctionPerSecond',
    'fifoFunctionRatio',
    ['empty function', 'bareFunctionPerSecond'],
  ],
  [
    'Three processes, one-second handlers, messages/s',
    'threeProcessesPerSecond',
    'threeProcessesRatio',
    ['one process', 'oneProcessPerSecond'],
  ],
];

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

  printMarkdown(
    ['Figure', 'Toolkit', 'Baseline', 'Ratio'],
    comparisons
      .filter(([, name]) => name in figures)
      .map(([label, name, ratioName, [baseline, baselineName]]) => [
        label,
        value(name),
        `${baseline}: ${value(baselineName)}`,
        ratio(ratioName),
      ]),
  );

  const byWorkers = (row: WorkerRow, figure: string, suffix: string) => {
    const medians = workerCounts.map((count) => value(figureName(row, figure, count)));
    return row.name + suffix in figures ? `${medians.join('/')}: ${ratio(row.name + suffix)}` : '';
  };
  printMarkdown(
    ['Row', 'p95 ms or messages/s', 'Calls per message', 'Billed per message'],
    workerRows
      .filter(({ name }) => `${name}Ratio` in figures)
      .map((row) => [
        `\`${row.name}\``,
        byWorkers(row, row.load.figure, 'Ratio'),
        byWorkers(row, 'calls', 'CallsRatio'),
        byWorkers(row, 'billed', 'BilledRatio'),
      ]),
  );
}
