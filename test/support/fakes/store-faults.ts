import pg from 'pg';
import { onTestFinished, vi } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import type { Emulator } from '../../../src/entry/emulator.ts';
import { onPostgres } from '../databases/database-under-test.ts';
import { statementIn } from '../databases/pg-calls.ts';

type StatementFault = {
  readonly times?: number;
  /** The statement runs, and its response is lost. */
  readonly isApplied?: boolean;
  /** If set, only statements with this text in one of their parameters fail. */
  readonly value?: string;
};

/**
 * Makes matching statements of any `pg` client fail as on a broken connection, until the test ends
 * or calls `mend`. Statements that are sent with `pool.query` are not affected.
 */
export function failStatements(
  pattern: RegExp,
  { times = Number.POSITIVE_INFINITY, isApplied = false, value = '' }: StatementFault = {},
) {
  const query = pg.Client.prototype.query as (...call: unknown[]) => unknown;
  let count = 0;
  const spy = vi.spyOn(pg.Client.prototype, 'query').mockImplementation(function (
    this: pg.Client,
    ...call: unknown[]
  ) {
    const [{ text, values = [] }, callback] = [statementIn(call), call[2]];
    if (
      callback ||
      count === times ||
      !pattern.test(String(text)) ||
      !String(values).includes(value)
    )
      return query.apply(this, call);
    count += 1;
    return Promise.resolve(isApplied && query.apply(this, call)).then(() => {
      throw Object.assign(new Error('read ECONNRESET'), { code: 'ECONNRESET' });
    });
  } as never);
  const mend = () => spy.mockRestore();
  onTestFinished(mend);
  return { mend, count: () => count };
}

/**
 * Makes every write to the database fail.
 * @returns a function that ends the fault
 */
export const failWrites = ({ faults }: Emulator): (() => void) =>
  onPostgres
    ? failStatements(/\b(INSERT|UPDATE|DELETE)\b/).mend
    : faults.add({ kind: 'fail-before', rpc: 'Firestore.Commit' });

const unavailable = Object.assign(new Error('14 UNAVAILABLE: no answer'), { code: 14 });

/**
 * Makes reads of one stream's sequence counter fail, on Firestore with `error`. Other reads
 * succeed, so that background reads cannot use up the number of failures in `times`.
 * @returns a function that ends the fault
 */
export function failCounterReads(
  ptk: Toolkit,
  stream: string,
  { times = Number.POSITIVE_INFINITY, error = unavailable } = {},
): () => void {
  if (onPostgres) return failStatements(/^SELECT.*\.streams\b/s, { times, value: stream }).mend;
  const getAll = ptk.firestore.getAll.bind(ptk.firestore);
  let left = times;
  const reads = vi.spyOn(ptk.firestore, 'getAll').mockImplementation((...refs) => {
    if (left === 0 || !refs.some((ref) => 'path' in ref && ref.path === `ptk-streams/${stream}`))
      return getAll(...refs);
    left -= 1;
    return Promise.reject(error);
  });
  return () => reads.mockRestore();
}
