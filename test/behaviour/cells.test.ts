import { expect, test } from 'vitest';
import { allCells, alternatingCells, type Cell, pairwiseCells } from './cells.ts';
import { quickCellsOf } from './pairwise.ts';
import { rows, rowsOf } from './rows.ts';

function pairsOf(cell: Cell): string[] {
  const values = Object.entries(cell).map(([axis, value]) => `${axis}: ${value}`);
  return values.flatMap((first) =>
    values.filter((second) => first < second).map((second) => `${first}, ${second}`),
  );
}

test('the selected cells cover every pair of values', () => {
  expect(allCells).toHaveLength(144);
  expect(new Set(pairwiseCells.flatMap(pairsOf))).toEqual(new Set(allCells.flatMap(pairsOf)));
});

test.each([0, 1])(
  'the full table covers every pair of values with half of the cells (seed %i)',
  (seed) => {
    const cells = alternatingCells(seed);
    expect(cells).toHaveLength(72);
    expect(cells).toEqual(expect.arrayContaining([...pairwiseCells]));
    expect(new Set(cells.flatMap(pairsOf))).toEqual(new Set(allCells.flatMap(pairsOf)));
  },
);

test('a stream crosses from each kind of database to the other in a selected cell', () => {
  const crossing = pairwiseCells.filter(
    ({ order, databases }) => order === 'stream' && databases === 'separate',
  );
  expect(crossing.map(({ store }) => store)).toEqual(['firestore', 'postgres']);
});

test('a quick row runs with every value of every axis that applies to the row', () => {
  const valuesOf = (cells: readonly Cell[]) =>
    new Set(cells.flatMap((cell) => Object.entries(cell).map(String)));
  for (const row of rows.filter(({ tier }) => !tier))
    expect(valuesOf(quickCellsOf(row)), row.title).toEqual(
      valuesOf(pairwiseCells.filter((cell) => rowsOf(cell).includes(row))),
    );
});

test('every row runs in a selected cell', () => {
  expect(new Set(pairwiseCells.flatMap(rowsOf))).toEqual(new Set(rows));
});
