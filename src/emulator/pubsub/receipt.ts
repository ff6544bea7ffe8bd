import type { Http2Session } from 'node:http2';
import { realTime } from '../core/time.ts';

const machine = realTime();

/** A client that is blocked, or stands in a debugger, must not hold up the others. */
const patienceMs = 100;

/** Resolves once the client has read what was sent to it so far: it answers a PING only then. */
export function receipt(connection: Http2Session): Promise<void> | undefined {
  if (connection.destroyed) return undefined;
  return new Promise((resolve) => {
    const cancel = machine.after(patienceMs, resolve);
    connection.ping(() => {
      cancel();
      resolve();
    });
  });
}
