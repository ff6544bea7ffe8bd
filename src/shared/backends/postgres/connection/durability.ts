import { raw } from '../sql.ts';

/**
 * With `synchronous_commit = off`, a crash of Postgres loses commits that have returned. This text
 * expression raises the setting until the transaction ends, so it works behind a pooler and changes
 * no session. Other values stay, because `on` would weaken `remote_apply`.
 */
export const raiseDurability = `CASE WHEN current_setting('synchronous_commit') = 'off' THEN set_config('synchronous_commit', 'on', true) ELSE '' END`;

export const commitDurably = `SELECT ${raiseDurability}`;

/**
 * A condition that is always true, and makes the commit of its transaction durable. Every write whose
 * loss would matter has it, because it may run alone or in a transaction that the user commits.
 */
export const durably = raw(`(${commitDurably}) IS NOT NULL`);

/** Whether a user's statement may undo `raiseDurability`. */
export const mayLowerDurability = (text: unknown): boolean =>
  typeof text === 'string' && /synchronous_commit|\breset\s+all\b/i.test(text);
