import type { OutgoingHttpHeaders } from 'node:http2';
import type { StatusObject } from '@grpc/grpc-js';
import { RpcError, status } from '../core/grpc.ts';

/** The final status of a call. */
export type Ending = Partial<StatusObject>;

export const responseHeaders = { 'content-type': 'application/grpc+proto' } as const;

export function trailersOf({
  code = status.UNKNOWN,
  details,
  metadata,
}: Ending): OutgoingHttpHeaders {
  if (!details && !metadata) return { 'grpc-status': code };
  return {
    'grpc-status': code,
    'grpc-message': encodeURI(details ?? ''),
    ...metadata?.toHttp2Headers(),
  };
}

const unitMs: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
};

/** @throws RpcError for a malformed `grpc-timeout` header */
export function timeoutMsOf(header: string): number {
  // The protocol allows at most eight digits, but grpc-js can round up to nine, so accept more.
  const [, count, unit = ''] = /^(\d+)(\w)$/.exec(header) ?? [];
  const ms = unitMs[unit];
  if (ms === undefined)
    throw new RpcError(
      status.INTERNAL,
      `grpc-timeout is "${header}"; it must be digits and one of H, M, S, m, u, n`,
    );
  return Math.floor(Number(count) * ms);
}
