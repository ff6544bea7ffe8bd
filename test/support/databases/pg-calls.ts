/**
 * The text and parameters of a call of `pg`'s `query`. A prepared statement has both in its first
 * argument.
 */
export const statementIn = ([first, values]: readonly unknown[]): {
  readonly text: string;
  readonly values?: unknown;
} => (typeof first === 'string' ? { text: first, values } : { values, ...Object(first) });
