import { invalid } from '../../../core/errors.ts';
import { checkValue, is, type Rule } from '../../../core/option-checks.ts';
import type { Queryable } from '../connection/driver.ts';
import { endedError } from '../transactions/lent-client.ts';
import { type LoanEvents, loanEventsKey } from '../transactions/lent-hooks.ts';
import { transactionAdvice } from './decide.ts';
import { type Level, outermostLevel } from './level.ts';

/** A lent client, as the ORM adapters share it. */
export type OrmLoan = LoanEvents & {
  readonly outermost: Level;
  readonly isPGlite: boolean;
  /** Runs `SET LOCAL` statements, unless they are in effect. */
  useSettings(text: string): Promise<unknown>;
  /** The result of each adapter, by the user's ORM instance. */
  readonly bound: Map<object, unknown>;
};

type Adapter = {
  readonly name: string;
  readonly instance: Rule;
  readonly supportsPGlite?: true;
  /** Checked first, because another version may lack the members of `instance`, or throw from them. */
  readonly versionFault?: (orm: unknown) => string | undefined;
};

const loans = new WeakMap<LoanEvents, OrmLoan>();

const eventsOf = (value: unknown): LoanEvents | undefined => Object(value)[loanEventsKey];

function createLoan(client: Queryable, events: LoanEvents): OrmLoan {
  const outermost = outermostLevel(client, events);
  let settings: { text: string; applied: Promise<unknown>; isRolledBack(): boolean } | undefined;
  return {
    ...events,
    outermost,
    isPGlite: 'exec' in client,
    bound: new Map(),
    useSettings(text) {
      if (settings?.text !== text || settings.isRolledBack())
        settings = { text, applied: outermost.query(text), isRolledBack: events.watchRollback() };
      return settings.applied;
    },
  };
}

/**
 * Checks the arguments of an adapter, and calls `bind` once per transaction and ORM instance.
 * @throws INVALID_SETTINGS
 */
export function bindOnce<Bound>(
  { name, instance, supportsPGlite, versionFault }: Adapter,
  transaction: Queryable,
  orm: object,
  bind: (loan: OrmLoan) => unknown,
): Bound {
  const events = eventsOf(transaction);
  if (!events)
    throw invalid(
      `${name}: ${eventsOf(orm) ? 'the arguments are swapped: pass the transaction first' : transactionAdvice(transaction)}`,
    );
  checkVersion(name, versionFault?.(orm));
  checkValue(name, 'the second argument', orm, instance);
  if (events.isEnded()) throw endedError();
  const loan = loans.getOrInsertComputed(events, () => createLoan(transaction, events));
  if (loan.isPGlite && !supportsPGlite)
    throw invalid(
      `${name} does not work on PGlite: pass a pg pool to postgres(), or use transaction.query`,
    );
  if (!loan.bound.has(orm)) loan.bound.set(orm, bind(loan));
  return loan.bound.get(orm) as Bound;
}

/** @throws INVALID_SETTINGS for an ORM that writes the SQL of another database */
export const checkPostgres = (name: string, dialect: unknown): void =>
  checkValue(name, "the ORM's database", dialect, is.matching(/^postgres/, 'Postgres'));

/** @throws INVALID_SETTINGS if there is a fault */
export function checkVersion(name: string, fault: string | undefined): void {
  if (fault) throw invalid(`${name}: ${fault}`);
}

/** For an ORM whose undocumented members are not those that its adapter expects. */
export const unsupportedVersion = (name: string) =>
  invalid(`${name} does not support this version of the library: see the versions in docs/orms.md`);

/**
 * A stand-in for a `pg` client. An ORM may store its own state on it, and cannot release it.
 * @param types the type parsers that the ORM gives to its own connections
 */
export const connectionOn = (level: Level, types?: unknown) => ({
  query(query: unknown, ...rest: unknown[]): Promise<unknown> {
    if (!types || 'submit' in Object(query)) return level.query(query, ...rest);
    return level.query(
      { types, ...(typeof query === 'string' ? { text: query } : Object(query)) },
      ...rest,
    );
  },
});
