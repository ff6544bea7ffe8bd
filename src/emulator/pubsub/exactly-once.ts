import { errorWithInfo } from '../core/error-info.ts';
import { type RpcError, status } from '../core/grpc.ts';

/**
 * The response to a request that contains stale ack ids; its valid ids are applied either way.
 * `faithful` returns INVALID_ARGUMENT, like the service, and Google's clients then treat the valid
 * ids as failed too. `clean` returns UNAVAILABLE, and the clients then resend the valid ids.
 */
export type StaleAnswer = 'faithful' | 'clean';

/**
 * Builds the error that lists the stale ack ids under exactly-once delivery. The request's other
 * ids have already been applied.
 */
export function staleAckIds(ackIds: readonly string[], answer: StaleAnswer): RpcError {
  const code = answer === 'clean' ? status.UNAVAILABLE : status.INVALID_ARGUMENT;
  const message = 'Some acknowledgement ids in the request were invalid; the ErrorInfo names them.';
  return errorWithInfo(code, message, {
    reason: 'EXACTLY_ONCE_ACKID_FAILURE',
    domain: 'pubsub.googleapis.com',
    metadata: Object.fromEntries(
      idsThatFitTrailer(ackIds).map((ackId) => [ackId, 'PERMANENT_FAILURE_INVALID_ACK_ID']),
    ),
  });
}

/**
 * The ack ids that fit in the error's trailer; the rest go unreported. Clients accept trailers of
 * up to 8 KiB, and each id adds 40 bytes of overhead.
 */
function idsThatFitTrailer(ackIds: readonly string[]): string[] {
  let leftBytes = 4_096;
  return ackIds.filter((ackId) => {
    leftBytes -= Buffer.byteLength(ackId) + 40;
    return leftBytes > 0;
  });
}

const generationSize = 50_000;

/**
 * A bounded set of recently acked ids. It has two generations, and drops the older generation when
 * the newer is full.
 */
export function recentAckIds(): { add(ackId: string): void; has(ackId: string): boolean } {
  let [older, newer] = [new Set<string>(), new Set<string>()];
  return {
    add(ackId) {
      newer.add(ackId);
      if (newer.size >= generationSize) [older, newer] = [newer, new Set()];
    },
    has: (ackId) => newer.has(ackId) || older.has(ackId),
  };
}
