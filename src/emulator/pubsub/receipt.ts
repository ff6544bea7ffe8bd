import type { Http2Session } from 'node:http2';
import { realTime } from '../core/time.ts';

const systemTime = realTime();

/**
 * How long to wait for a client's reply to a PING. A client that is blocked or paused in a debugger
 * must not delay others.
 */
const pingTimeoutMs = 100;

/**
 * Resolves once the client has read everything sent so far, which its reply to an HTTP/2 PING
 * proves.
 */
export function receipt(connection: Http2Session): Promise<void> | undefined {
  if (connection.destroyed) return undefined;
  return new Promise((resolve) => {
    const cancel = systemTime.after(pingTimeoutMs, resolve);
    connection.ping(() => {
      cancel();
      resolve();
    });
  });
}
