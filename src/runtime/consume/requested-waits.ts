import { errorWithWait, type Verdict, verdictOf, verdictOfError, waiting, waitOf } from '../../shared/core/delivery.ts';
import type { Log } from '../../shared/core/ports.ts';
import { longestWaitMs, waitFor } from '../../shared/core/wait.ts';
import type { Sink } from './layers.ts';

/** The transport holds a nacked message for up to this long by itself. */
const heldMs = 1_000;

const isLong = (ms: unknown): ms is number => typeof ms === 'number' && ms > heldMs;

/**
 * Honours the other ways in which a handler can request a retry delay: a thrown `retry`, `nack(reason, ms)`, and a `ToolkitError` with `retryAfterMs`.
 * @param countsNacks whether a returned `nack('failed')` is a failed attempt, as a thrown error is
 */
export const honouringWaits =
  (sink: Sink, countsNacks: boolean, log: Log): Sink =>
  async (message, context) => {
    const waitIn = (ms: number) => {
      if (ms > longestWaitMs)
        log.warn(
          { messageId: message.messageId, askedMs: ms },
          'the requested retry delay exceeds the limit; the message is retried after 366 days',
        );
      return waitFor(Math.min(ms, longestWaitMs));
    };
    let returned: unknown;
    try {
      returned = await sink(message, context);
    } catch (error) {
      if (verdictOf(error).reason === 'retry') return error;
      const { name, retryAfterMs } = Object(error);
      if (name !== 'ToolkitError' || !isLong(retryAfterMs)) throw error;
      const { kind, reason } = verdictOfError(error);
      if (kind !== 'nack') throw error;
      if (reason !== 'failed') return waiting(waitIn(retryAfterMs));
      throw errorWithWait(error, waitIn(retryAfterMs));
    }
    const verdict: Verdict = verdictOf(returned);
    if (verdict.kind !== 'nack' || waitOf(verdict)) return returned;
    const { reason, retryAfterMs } = verdict;
    if (reason === 'failed' && countsNacks)
      throw errorWithWait(new Error("the handler returned nack('failed')"), waitIn(Math.max(retryAfterMs || 0, 0)));
    return isLong(retryAfterMs) ? waiting(waitIn(retryAfterMs), reason === 'failed' ? reason : 'retry') : returned;
  };
