import type { Clock, Log } from '../shared/core/ports.ts';
import { waitAtMost } from '../shared/core/time.ts';

// Protection: close resolves before the process is killed.
/**
 * Cloud Run kills a process 10 s after SIGTERM. Handlers get a second more once their signals have
 * aborted, and the rest is for the outbox.
 */
export const shutdownLimits = { handlersMs: 5_000, totalMs: 9_000 } as const;

/**
 * Resolves before the platform kills the process, so that the program can still log and exit. The
 * shutdown continues meanwhile.
 */
export async function beforeKill(clock: Clock, log: Log, shutdown: Promise<void>): Promise<void> {
  let hasEnded = false;
  const ending = shutdown.finally(() => (hasEnded = true));
  await waitAtMost(clock, shutdownLimits.totalMs, ending);
  if (hasEnded) return ending;
  log.warn(
    {},
    'closed with unfinished work; it is stored or will be redelivered, and another process finishes it',
  );
}
