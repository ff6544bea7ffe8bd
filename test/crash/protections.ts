import { force, rewrite, setValue } from '../../tools/simulate/planting/mutations.ts';
import type { Protection, Site } from '../../tools/simulate/planting/protection.ts';
import type { Control } from './controls.ts';

/**
 * A deliberate bug in code that runs only on Postgres. It is planted in the source in the same way
 * as the simulator's bugs.
 */
export type PostgresProtection = Omit<Protection, 'scenario'> & Control;

/** Runs every new message in a unit, also on an idle worker and after a crash. */
export const alwaysInUnits: Site = {
  name: 'a unit needs the lease of a busy worker',
  bug: setValue('true'),
};

export const postgresProtections: readonly PostgresProtection[] = [
  {
    name: 'the outcome of a commit without a response is looked up',
    bug: force(true),
    revealedBy: 'managed outbox',
    fault: { kind: 'cut after', step: 'before COMMIT', count: 1 },
    breaks: 'wrong outcome',
  },
  {
    name: 'a row that was not written is a conflict',
    bug: force(true),
    revealedBy: 'key',
    fault: { kind: 'kill', step: 'before Acknowledge', count: 1 },
    breaks: 'repeated',
  },
  {
    name: 'a transaction that has lost a record does not commit',
    bug: setValue("sql`SELECT '0'`"),
    also: {
      name: 'a transaction locks the records of its claims',
      bug: setValue('raw(String(rows.length))'),
    },
    revealedBy: 'transaction',
    fault: { kind: 'freeze', step: 'before BEGIN', count: 1 },
    breaks: 'repeated',
  },
  {
    name: 'a failed step is rolled back to its savepoint',
    bug: rewrite('await script($_)', 'undefined'),
    revealedBy: 'transactional group',
    breaks: 'repeated',
  },
  {
    name: 'a transaction has the isolation level that was asked for',
    bug: force(false),
    revealedBy: 'serializable',
    breaks: 'not isolated',
  },
  {
    name: 'messages that were numbered from a wrong guess are numbered again',
    bug: force(true),
    revealedBy: 'outbox',
    breaks: 'lost',
  },
  {
    name: 'a unit runs only if it has written all its rows',
    bug: setValue('sql`count(*) >= 0`'),
    also: alwaysInUnits,
    revealedBy: 'transactional batch',
    breaks: 'repeated',
  },
  {
    name: 'a unit that fails commits none of its final records',
    bug: setValue('[]'),
    also: alwaysInUnits,
    revealedBy: 'failure at the head',
    breaks: 'lost',
  },
];
