import { type Figures, median } from '../measure/figures.ts';
import { medianRatio } from '../measure/rounds.ts';
import type { Row } from './parts.ts';
import type { Result } from './round.ts';

export type Measured = Omit<Row, 'side'> & { readonly results: readonly Result[] };

/** The results of a part. Parts with the same title are columns of the same tables. */
export type MeasuredPart = {
  readonly part: string;
  readonly title: string;
  readonly column: string;
  readonly sides: readonly Measured[];
};

const units = [
  ['perSecond', 'messages per second'],
  ['cpuUs', 'worker CPU per message, µs'],
  ['walBytes', 'WAL per message, bytes'],
] as const;

const capitalized = (name: string) => name.replace(/^./, (first) => first.toUpperCase());
const roundsOf = ({ results }: Measured, figure: keyof Result) => results.map((one) => one[figure]);

function cellsOf({ part, title, column, sides }: MeasuredPart) {
  const medians = units.flatMap(([figure, unit]) =>
    sides.map((side) => ({
      name: `${part}.${side.name}${capitalized(figure)}`,
      table: `${title}: ${unit}`,
      row: side.label,
      value: median(roundsOf(side, figure)),
      digits: 0,
    })),
  );
  const ratios = sides.flatMap((side) =>
    Object.entries(side.baselines).flatMap(([kind, name]) =>
      sides
        .filter((baseline) => baseline.name === name)
        .map((baseline) => ({
          name: `${part}.${side.name}RatioTo${capitalized(kind)}`,
          table: `${title}: ratio of the rates`,
          row: `${side.label} ÷ ${baseline.label}`,
          value: medianRatio(roundsOf(side, 'perSecond'), roundsOf(baseline, 'perSecond')),
          digits: 2,
        })),
    ),
  );
  return [...medians, ...ratios]
    .filter(({ value }) => !Number.isNaN(value))
    .map((cell) => ({ ...cell, column, value: Number(cell.value.toFixed(cell.digits)) }));
}

/** Every result, under a name such as `redis.leaseCpuUs`. */
export const figuresOf = (parts: readonly MeasuredPart[]): Figures =>
  Object.fromEntries(parts.flatMap(cellsOf).map(({ name, value }) => [name, value]));

/** One table for each title and unit. */
export const tablesOf = (parts: readonly MeasuredPart[]) =>
  Array.from(
    Map.groupBy(parts.flatMap(cellsOf), ({ table }) => table),
    ([table, cells]) => {
      const columns = [...new Set(cells.map(({ column }) => column))];
      const rows = Array.from(
        Map.groupBy(cells, ({ row }) => row),
        ([label, own]) => [
          label,
          ...columns.map((name) => {
            const cell = own.find(({ column }) => column === name);
            return cell?.value.toLocaleString('en', { minimumFractionDigits: cell.digits }) ?? '';
          }),
        ],
      );
      return { header: [table, ...columns], rows };
    },
  );
