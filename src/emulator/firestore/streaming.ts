import grpc, { type ServerWritableStream } from '@grpc/grpc-js';
import {
  afterCall,
  beforeCall,
  type CallParts,
  RpcError,
  status,
  wireError,
} from '../core/grpc.ts';

/**
 * Wraps a server-streaming method that computes all its responses at once. A handler that may have
 * waited for a lock calls `checkWanted`, which throws if the client has cancelled meanwhile.
 */
export function streaming<Request extends { readonly database?: string; readonly parent?: string }>(
  rpc: string,
  parts: CallParts,
  handle: (
    request: Request,
    checkWanted: () => void,
  ) => readonly unknown[] | Promise<readonly unknown[]>,
): (call: ServerWritableStream<Request, unknown>) => void {
  return (call) => {
    const respond = async () => {
      // Send headers first. Without them, the Node client retries any error twice, for 7 s in
      // total, before it reports the error.
      call.sendMetadata(new grpc.Metadata());
      const site = { rpc, resource: call.request.database || call.request.parent || '' };
      const before = beforeCall(site, parts);
      if (before !== undefined) await before;
      let isCancelled = false;
      const handled = handle(call.request, () => {
        if (isCancelled) throw new RpcError(status.CANCELLED, `${rpc} was cancelled`);
      });
      if (handled instanceof Promise)
        call.once('cancelled', () => {
          isCancelled = true;
        });
      const answers = handled instanceof Promise ? await handled : handled;
      const after = afterCall(site, parts);
      if (after !== undefined) await after;
      for (const answer of answers) {
        if (parts.faults.roll('close-stream', site))
          throw new RpcError(status.UNAVAILABLE, `fault: ${rpc} was closed`);
        call.write(answer);
      }
      call.end();
    };
    respond().catch((error: unknown) => call.emit('error', wireError(rpc, error)));
  };
}
