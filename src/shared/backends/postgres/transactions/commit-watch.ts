import type { EventEmitter } from 'node:events';
import { exponentialBackOff } from '../../../core/back-off.ts';
import type { System } from '../../../core/ports.ts';
import { pause } from '../../../core/time.ts';
import { list, type RunStatement, sql } from '../sql.ts';

const firstPollMs = 10;

type StatusClient = EventEmitter & { getTransactionStatus?(): unknown };

/**
 * Observes the commits of transactions that the user has begun. It polls their status with
 * back-off, and reads it at once when a `pg` client reports the end of its transaction.
 */
export function createCommitWatch(run: RunStatement, system: System, pollMs: number) {
  /** By transaction id, what to call after its commit. */
  const open = new Map<string, (() => void)[]>();
  /** By transaction id, what stops listening to its client. */
  const listeners = new Map<string, () => void>();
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
      listeners.get(id)?.();
    }
  };

  const schedule = () => {
    cancel?.();
    const delayMs = exponentialBackOff(polls, firstPollMs, pollMs);
    cancel = open.size > 0 ? system.clock.after(delayMs, pollCommits) : undefined;
  };

  const pollCommits = (): void => {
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
      .then(() => (listeners.size > 0 ? pause(system.clock, firstPollMs) : undefined))
      .then(() => {
        const isOutdated = state === 'outdated';
        state = 'resting';
        if (isOutdated && open.size > 0) pollCommits();
        else schedule();
      });
  };

  /** Only recent versions of `pg` report the status, and an ORM's adapter does not. */
  const listenTo = (client: StatusClient, id: string) => {
    if (listeners.has(id) || typeof client.getTransactionStatus !== 'function') return;
    const onDrain = () => {
      if (client.getTransactionStatus?.() !== 'I') return;
      listeners.get(id)?.();
      pollCommits();
    };
    client.on('drain', onDrain);
    listeners.set(id, () => {
      listeners.delete(id);
      client.off('drain', onDrain);
    });
  };

  return {
    watch(id: string, work: () => void, client?: object): void {
      if (isStopped) return;
      if (client) listenTo(client as StatusClient, id);
      open.getOrInsert(id, []).push(work);
      const isPollSoon = cancel !== undefined && polls === 0;
      polls = 0;
      if (state === 'resting' && !isPollSoon) schedule();
    },
    stop(): void {
      isStopped = true;
      open.clear();
      for (const stopListening of listeners.values()) stopListening();
      cancel?.();
    },
  };
}
