import { system } from '../../../src/shared/core/time.ts';
import { replayWaitsOf } from '../../../src/shared/fifo/replay/decide.ts';
import { overrideSystemClock } from './patient-system.ts';

/**
 * Removes the wait before a replay seeks its subscription. This is safe only if the test's only
 * worker uses the connection that starts the replay.
 */
export function shortenWaitForSeek(): void {
  const { after } = system.clock;
  const { seekAfterMs } = replayWaitsOf(true);
  overrideSystemClock({
    after: (delayMs, ...rest) => after(delayMs === seekAfterMs ? 0 : delayMs, ...rest),
  });
}
