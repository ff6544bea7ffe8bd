import { checkedOptions, is, type Shape } from '../../core/option-checks.ts';
import { isolationLevels } from '../store/store.ts';
import { defaultSchema } from './decide.ts';

/** Options for `postgres()`. Every option has a default. */
export type PostgresOptions = {
  /**
   * The schema for the toolkit's tables. Do not put other tables in it. Default: `pubsub_toolkit`.
   */
  readonly schema?: string | undefined;
  /**
   * The maximum number of connections for the toolkit's own statements, in addition to your pool.
   * LISTEN uses one more. Range: 2 to 100. Default: 5.
   */
  readonly connections?: number | undefined;
  /**
   * Whether to use LISTEN and NOTIFY. Set `false` behind PgBouncer in transaction mode; work that
   * other processes commit is then found by polling. Default: `true`.
   */
  readonly listen?: boolean | undefined;
  /**
   * Whether to prepare the most frequent statements. They are never prepared behind a pooler such
   * as PgBouncer. Set `false` if your code runs `DISCARD ALL` or `DEALLOCATE ALL`. Default: `true`.
   */
  readonly prepare?: boolean | undefined;
  /**
   * How often background work polls the database, in milliseconds. Range: 10 to 3,600,000. Default:
   * 1,000.
   */
  readonly pollMs?: number | undefined;
  /**
   * The isolation level for `ptk.transaction` and handler transactions. Default: the database's
   * setting.
   */
  readonly isolation?: 'read committed' | 'repeatable read' | 'serializable' | undefined;
  /**
   * How long a transaction begun by the toolkit may be idle before Postgres ends it, in
   * milliseconds. This frees the locks of a frozen or unreachable process. 0 keeps the database's
   * setting. A subscription's longer `timeoutMs` raises the default for its handler. Default: 60,000.
   */
  readonly idleTransactionTimeoutMs?: number | undefined;
};

export type PostgresSettings = ReturnType<typeof settingsOf>;

/** The name is part of SQL text, so it may hold nothing that needs escaping. */
export const schemaName = /^(?!pg_|public$|information_schema$)[a-z_][a-z\d_]{0,62}$/;
export const schemaNameRule =
  'up to 63 lower-case letters, digits or _, not starting with a digit, and neither public nor pg_…';

const shape: Shape<PostgresOptions> = {
  schema: is.matching(schemaName, schemaNameRule),
  connections: is.integer(2, 100),
  listen: is.boolean,
  prepare: is.boolean,
  pollMs: is.integer(10, 3_600_000),
  isolation: is.oneOf(...isolationLevels),
  idleTransactionTimeoutMs: is.integer(0, 2 ** 31 - 1),
};

/** @throws INVALID_SETTINGS */
export function settingsOf(given: PostgresOptions | undefined) {
  const options = checkedOptions('postgres', given, shape, {
    create: 'It is an option of connect',
  });
  return {
    schema: options.schema ?? defaultSchema,
    connections: options.connections ?? 5,
    listen: options.listen ?? true,
    prepare: options.prepare ?? true,
    pollMs: options.pollMs ?? 1_000,
    isolation: options.isolation,
    idleTransactionTimeoutMs: options.idleTransactionTimeoutMs,
  };
}
