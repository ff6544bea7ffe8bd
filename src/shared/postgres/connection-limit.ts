import type { Pool } from 'pg';
import type { Clock, Log } from '../core/ports.ts';
import { warnOnce } from '../core/warn-once.ts';
import { sqlState, sqlStateOf } from './decide.ts';

/** How often a process asks a full server for another connection. */
const probeEveryMs = 1_000;

/**
 * Makes requests wait for a pool's existing connections while the server refuses new ones.
 * @param timeoutMs after this long, a request fails with the server's error
 */
export function createConnectionQueue(pool: Pool, timeoutMs: number, clock: Clock, log: Log) {
  const waiting = new Set<() => void>();
  let cancelProbe: (() => void) | undefined;

  const wakeFirst = () => {
    const [first] = waiting;
    first?.();
  };
  const probeLater = () => {
    cancelProbe = clock.after(probeEveryMs, () => {
      probeLater();
      wakeFirst();
    });
  };

  const nextTurn = (leftMs: number) =>
    new Promise<void>((resolve) => {
      const wake = () => {
        cancel();
        waiting.delete(wake);
        if (waiting.size === 0) {
          pool.off('release', wakeFirst);
          cancelProbe?.();
        }
        resolve();
      };
      const cancel = clock.after(leftMs, wake);
      if (waiting.add(wake).size > 1) return;
      pool.on('release', wakeFirst);
      probeLater();
    });

  return async <T>(connect: () => Promise<T>): Promise<T> => {
    const untilMs = clock.monotonicMs() + timeoutMs;
    if (waiting.size > 0) await nextTurn(timeoutMs);
    for (;;) {
      try {
        const count = pool.totalCount;
        const client = await connect();
        // The server has room again.
        if (pool.totalCount > count) wakeFirst();
        return client;
      } catch (error) {
        const leftMs = untilMs - clock.monotonicMs();
        if (sqlStateOf(error) !== sqlState.tooManyConnections || leftMs <= 0) throw error;
        warnOnce(
          log,
          "Postgres has no free connection, so work waits for those that this process has: lower the pool's max, raise the server's or role's limit, or use a pooler",
        );
        if (pool.idleCount === 0) await nextTurn(leftMs);
      }
    }
  };
}
