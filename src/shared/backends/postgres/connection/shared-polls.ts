import { joined, type RunStatement, raw, type Sql, sql } from '../sql.ts';
import type { Row } from './driver.ts';

/**
 * Lets the polls that begin in the same tick share one statement.
 * @param now the database's time in ms, which is returned with the values
 * @returns a function that evaluates expressions of type text
 */
export function sharePolls(run: RunStatement, now: () => Sql) {
  let open: { readonly columns: Sql[]; readonly rows: Promise<readonly Row[]> } | undefined;
  const begin = () => {
    const columns: Sql[] = [];
    const rows = Promise.resolve().then(() => {
      open = undefined;
      const named = columns.map((column, index) => sql`${column} AS ${raw(`c${index}`)}`);
      return run(sql`SELECT ${joined(named, ', ')}, ${now()} AS now`);
    });
    return { columns, rows };
  };
  return async (...expressions: readonly Sql[]) => {
    open ??= begin();
    const first = open.columns.push(...expressions) - expressions.length;
    const [row] = await open.rows;
    const values = expressions.map((_, index) => row?.[`c${first + index}`]);
    return { values, nowMs: Number(row?.now) };
  };
}
