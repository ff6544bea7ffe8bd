/** Prints a table, unless it has no rows. */
export function printMarkdown(
  header: readonly string[],
  rows: readonly (readonly string[])[],
): void {
  if (rows.length === 0) return;
  const lineOf = (cells: readonly string[]) => `| ${cells.join(' | ')} |`;
  console.log(
    ['', lineOf(header), `${'|---'.repeat(header.length)}|`, ...rows.map(lineOf)].join('\n'),
  );
}
