import { exponentialBackOff } from '../core/back-off.ts';
import type { System } from '../core/ports.ts';
import { pause } from '../core/time.ts';
import type { Row } from './driver.ts';
import { list, type Sql, sql } from './sql.ts';

const firstPollMs = 10;

/**
 * Observes the commits of transactions that the user has begun. Each sends a notification that only
 * this process acts on. Until one has arrived, as behind PgBouncer, it polls with back-off.
 */
export function createCommitWatch(
  run: (statement: Sql) => Promise<readonly Row[]>,
  system: System,
  pollMs: number,
) {
  /** By transaction id, what to call after its commit. */
  const open = new Map<string, (() => void)[]>();
  let payload: string | undefined;
  let isNotified = false;
  let state: 'resting' | 'reading' | 'outdated' = 'resting';
  let polls = 0;
  let cancel: (() => void) | undefined;
  let isStopped = false;

  const read = async () => {
    const ids = [...open.keys()];
    // The status alone is `committed` before other sessions can see the rows. It is also an error
    // for an id that the server has not reached, as after a failover.
    const rows = await run(sql`SELECT id, pg_xact_status(id::xid8) AS status
      FROM unnest(${list(ids)}) AS id WHERE pg_visible_in_snapshot(id::xid8, pg_current_snapshot())`);
    for (const { id, status } of rows) {
      if (!id || status === 'in progress') continue;
      if (status !== 'aborted') for (const work of open.get(id) ?? []) work();
      open.delete(id);
    }
  };

  const schedule = () => {
    cancel?.();
    const delayMs = isNotified ? pollMs : exponentialBackOff(polls, firstPollMs, pollMs);
    cancel = open.size > 0 ? system.clock.after(delayMs, look) : undefined;
  };

  const look = (): void => {
    if (open.size === 0) return;
    const isResting = state === 'resting';
    state = isResting ? 'reading' : 'outdated';
    if (!isResting) return;
    cancel?.();
    polls += 1;
    // The relay reports an outage, and the next poll tries again.
    void read()
      .catch(() => undefined)
      // While transactions overlap, their commits share a read.
      .then(() => (open.size > 0 && isNotified ? pause(system.clock, firstPollMs) : undefined))
      .then(() => {
        const isOutdated = state === 'outdated';
        state = 'resting';
        if (isOutdated && open.size > 0) look();
        else schedule();
      });
  };

  return {
    /** The payload of this process's notifications. */
    payload: (): string => (payload ??= `commit ${system.randomId()}`),
    /** @param received `undefined` if notifications may have been missed */
    notified(received: string | undefined): void {
      if (received !== undefined && received !== payload) return;
      isNotified ||= received !== undefined;
      look();
    },
    watch(id: string, work: () => void): void {
      if (isStopped) return;
      const calls = open.get(id) ?? [];
      calls.push(work);
      open.set(id, calls);
      const isPollSoon = cancel !== undefined && polls === 0;
      polls = 0;
      if (state === 'resting' && !isPollSoon) schedule();
    },
    stop(): void {
      isStopped = true;
      open.clear();
      cancel?.();
    },
  };
}
