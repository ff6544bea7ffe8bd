import type { Command, Queryable } from '../connection/driver.ts';
import { isContention } from '../decide.ts';
import type { Server } from '../server.ts';
import { attempt, type BeginOptions, type PostgresAttempt } from './attempt.ts';
import { hasLostRace } from './commit-writes.ts';

/** Thrown to roll a transaction back. */
export const nothing = new Error('rolled back: nothing to commit');
export const contended = new Error('rolled back: another transaction won');

/** Runs one attempt of a handler's transaction. */
export async function transact<Client extends Queryable>(
  server: Server<Client>,
  how: BeginOptions,
  work: (attempt: PostgresAttempt<Client>) => Promise<void>,
): Promise<'committed' | 'nothing' | 'contended'> {
  const outcome = await attempt(server, how, work);
  if ('result' in outcome) return 'committed';
  const { error, state } = outcome;
  if (error === contended || hasLostRace(error) || isContention(state)) return 'contended';
  if (error === nothing) return 'nothing';
  throw error;
}

/**
 * Locks the claimed records, and then sets a savepoint. Without it, a failed statement would free the
 * locks while its handler still runs.
 */
export const openingOf = (limits: string, locking: readonly Command[] = []): Command[] => [
  ...(locking.length > 0 ? locking : [`SELECT ${limits}`]),
  'SAVEPOINT ptk_step',
];

/** A write in a savepoint to a row that was locked before it would create a multixact. */
export const releaseSavepoint = 'RELEASE ptk_step';

/** @returns the row of a locking statement @throws `contended` unless every record is locked */
export function lockedRow({ opened }: Pick<PostgresAttempt<unknown>, 'opened'>, index = 0) {
  const row = opened[index]?.[0];
  if (row?.is_locked !== 'true') throw contended;
  return row;
}
