import type { RpcError } from '../core/grpc.ts';
import { realMonotonicMs } from '../core/time.ts';

/** A call that waits for messages. */
export type OpenCall = { readonly kind: 'stream' | 'pull'; end(error: RpcError): void };

/**
 * The open calls of a subscription. Idle time is measured on the real clock even under manual time,
 * because workers stop and restart in real time.
 */
export class OpenCalls extends Set<OpenCall> {
  #endedAtMs = realMonotonicMs();

  override delete(call: OpenCall): boolean {
    this.#endedAtMs = realMonotonicMs();
    return super.delete(call);
  }

  /** For how long no call has been open. */
  emptyMs(): number {
    return this.size > 0 ? 0 : Math.floor(realMonotonicMs() - this.#endedAtMs);
  }
}
