import { expect, test } from 'vitest';
import { allCells, type Cell, pairwiseCells } from './cells.ts';
import { rows, rowsOf } from './rows.ts';
import { testTable } from './table.ts';

function pairsOf(cell: Cell): string[] {
  const values = Object.entries(cell).map(([axis, value]) => `${axis}: ${value}`);
  return values.flatMap((first) =>
    values.filter((second) => first < second).map((second) => `${first}, ${second}`),
  );
}

test('the selected cells cover every pair of values', () => {
  expect(allCells).toHaveLength(72);
  expect(new Set(pairwiseCells.flatMap(pairsOf))).toEqual(new Set(allCells.flatMap(pairsOf)));
});

test('every row runs in a selected cell', () => {
  expect(new Set(pairwiseCells.flatMap(rowsOf))).toEqual(new Set(rows));
});

testTable(pairwiseCells, ({ tier }) => tier === undefined);
