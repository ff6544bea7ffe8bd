/** @param sides the alignment of each column: `l` for left, `r` for right */
export function alignedLines(sides: string, rows: readonly (readonly string[])[]): string[] {
  const widths = [...sides].map((_, column) =>
    Math.max(...rows.map((row) => row[column]?.length ?? 0)),
  );
  const padded = (cell: string, column: number) =>
    cell[sides[column] === 'r' ? 'padStart' : 'padEnd'](widths[column] ?? 0);
  return rows.map((row) => row.map(padded).join('  ').trimEnd());
}
