import { errorWithInfo } from '../core/error-info.ts';
import { type RpcError, status } from '../core/grpc.ts';

/**
 * How a request with stale ack ids is answered, whose other ids are applied. `faithful`: with
 * INVALID_ARGUMENT, as by the service; Google's clients take that for a failure of the others too.
 * `clean`: with UNAVAILABLE, upon which they send the others again.
 */
export type StaleAnswer = 'faithful' | 'clean';

/**
 * Says which ack ids are stale, under exactly-once delivery; the other ids of the request are
 * applied by then.
 */
export function staleAckIds(ackIds: readonly string[], answer: StaleAnswer): RpcError {
  const code = answer === 'clean' ? status.UNAVAILABLE : status.INVALID_ARGUMENT;
  const message = 'Some acknowledgement ids in the request were invalid; the ErrorInfo names them.';
  return errorWithInfo(code, message, {
    reason: 'EXACTLY_ONCE_ACKID_FAILURE',
    domain: 'pubsub.googleapis.com',
    metadata: Object.fromEntries(
      fitting(ackIds).map((ackId) => [ackId, 'PERMANENT_FAILURE_INVALID_ACK_ID']),
    ),
  });
}

/**
 * Clients take trailers of 8 KiB, and one id has 40 bytes beside its own; nothing is said of what
 * does not fit.
 */
function fitting(ackIds: readonly string[]): string[] {
  let leftBytes = 4_096;
  return ackIds.filter((ackId) => {
    leftBytes -= Buffer.byteLength(ackId) + 40;
    return leftBytes > 0;
  });
}

const leastRemembered = 50_000;

/** The last ack ids that counted, in two halves: the older one is forgotten as a whole. */
export function recentAckIds(): { add(ackId: string): void; has(ackId: string): boolean } {
  let [older, newer] = [new Set<string>(), new Set<string>()];
  return {
    add(ackId) {
      newer.add(ackId);
      if (newer.size >= leastRemembered) [older, newer] = [newer, new Set()];
    },
    has: (ackId) => newer.has(ackId) || older.has(ackId),
  };
}
