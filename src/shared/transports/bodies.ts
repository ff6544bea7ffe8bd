import { subscribe } from 'node:diagnostics_channel';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { type ByteLimiter, createByteLimiter } from '../core/byte-limiter.ts';

/**
 * Two pushes of the largest message in base64. Each push uses several times its size in memory: as
 * bytes, as a string, decoded, and when forwarded.
 */
const maxBytes = 32_000_000;

/**
 * Pauses a request until its body fits the memory budget. Meanwhile the bytes stay in the
 * connection.
 */
export function readWhenAdmitted(
  request: IncomingMessage,
  response: ServerResponse,
  room: ByteLimiter,
): void {
  let isAdmitted = false;
  room.enter(Number(request.headers['content-length'] ?? 0), (leave) => {
    isAdmitted = true;
    if (request.isPaused()) request.resume();
    if (response.closed) leave();
    else response.once('close', leave);
  });
  // Adding a `data` listener does not resume a request that was paused explicitly.
  if (!isAdmitted) request.pause();
}

let isBounded = false;

/**
 * Limits the total size of the request bodies that this process holds at a time, whichever
 * framework reads them.
 */
export function boundBodies(): void {
  if (isBounded) return;
  isBounded = true;
  const room = createByteLimiter(maxBytes);
  subscribe('http.server.request.start', (event) => {
    const { request, response } = event as {
      readonly request: IncomingMessage;
      readonly response: ServerResponse;
    };
    readWhenAdmitted(request, response, room);
  });
}
