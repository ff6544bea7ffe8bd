import { subscribe } from 'node:diagnostics_channel';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createRoom, type Room } from '../core/room.ts';

/** Two pushes of the largest message, in base64. Each takes several times its bytes: as body and text, decoded, and as it is sent on. */
const mostBytes = 32_000_000;

/** Holds the body of a request back until there is room for it: so long its bytes wait in the connection. */
export function readInRoom(request: IncomingMessage, response: ServerResponse, room: Room): void {
  let isIn = false;
  room.enter(Number(request.headers['content-length'] ?? 0), (leave) => {
    isIn = true;
    if (request.isPaused()) request.resume();
    if (response.closed) leave();
    else response.once('close', leave);
  });
  // Whoever listens for its data does not start a request that was paused.
  if (!isIn) request.pause();
}

let isBounded = false;

/** Bounds the bodies that this process has in hand at a time, whatever framework reads them. */
export function boundBodies(): void {
  if (isBounded) return;
  isBounded = true;
  const room = createRoom(mostBytes);
  subscribe('http.server.request.start', (event) => {
    const { request, response } = event as { readonly request: IncomingMessage; readonly response: ServerResponse };
    readInRoom(request, response, room);
  });
}
