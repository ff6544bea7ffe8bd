import { median } from '../measure/figures.ts';
import { medianRatio } from '../measure/rounds.ts';
import type { Row } from './parts.ts';
import type { Result } from './round.ts';

export type Measured = Omit<Row, 'side'> & { readonly results: readonly Result[] };

/** A figure of a row or of its baseline, round by round. Empty if that side did not run. */
type Rounds = (figure: keyof Result, baseline?: keyof Row['baselines']) => number[];
type Formula = { readonly digits: number; of(rounds: Rounds): number };

const own = (figure: keyof Result): Formula => ({
  digits: 0,
  of: (rounds) => median(rounds(figure)),
});
const added = (figure: keyof Result): Formula => ({
  digits: 0,
  of: (rounds) => median(rounds(figure)) - median(rounds(figure, 'previous')),
});
const rateTo = (baseline: keyof Row['baselines']): Formula => ({
  digits: 2,
  of: (rounds) => medianRatio(rounds('perSecond'), rounds('perSecond', baseline)),
});

const columns = [
  { suffix: 'PerSecond', heading: 'Messages/s', ...own('perSecond') },
  { suffix: 'CpuUs', heading: 'Worker CPU, µs', ...own('cpuUs') },
  { suffix: 'AddedCpuUs', heading: 'Added CPU, µs', ...added('cpuUs') },
  { suffix: 'WalBytes', heading: 'WAL, bytes', ...own('walBytes') },
  { suffix: 'AddedWalBytes', heading: 'Added WAL, bytes', ...added('walBytes') },
  { suffix: 'RatioToMinimal', heading: 'Rate ÷ minimal', ...rateTo('minimal') },
  { suffix: 'RatioToGraphile', heading: 'Rate ÷ Graphile', ...rateTo('graphile') },
  { suffix: 'RatioToPgBoss', heading: 'Rate ÷ pg-boss', ...rateTo('pgBoss') },
  { suffix: 'RatioToBullmq', heading: 'Rate ÷ BullMQ', ...rateTo('bullmq') },
  { suffix: 'RatioToUnordered', heading: 'Rate ÷ unordered', ...rateTo('unordered') },
];

/** A part's table without its empty columns, and its cells as figures such as `redis.leaseCpuUs`. */
export function tableOf(part: string, measured: readonly Measured[]) {
  const cellOf = (row: Measured, formula: Formula) =>
    formula.of((figure, baseline) => {
      const source = baseline ? measured.find(({ name }) => name === row.baselines[baseline]) : row;
      return source?.results.map((result) => result[figure]) ?? [];
    });
  const shown = columns.filter((column) =>
    measured.some((row) => !Number.isNaN(cellOf(row, column))),
  );
  const figures: Record<string, number> = {};
  const rows = measured.map((row) => {
    const cells = shown.map((column) => {
      const value = Number(cellOf(row, column).toFixed(column.digits));
      if (Number.isNaN(value)) return '';
      figures[`${part}.${row.name}${column.suffix}`] = value;
      return value.toLocaleString('en', {
        minimumFractionDigits: column.digits,
        signDisplay: 'negative',
      });
    });
    return [row.label, ...cells];
  });
  return { headings: shown.map(({ heading }) => heading), rows, figures };
}
