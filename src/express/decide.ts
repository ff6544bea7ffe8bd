import type { OutgoingHttpHeaders } from 'node:http';
import { invalid } from '../shared/core/errors.ts';

/** The stored first response. `body` is base64, or null if it was too large. */
export type Kept = {
  readonly status: number;
  readonly headers: OutgoingHttpHeaders;
  readonly body: string | null;
};

/** Whether a parsed body is the envelope of a pushed message. */
export function isPush(body: unknown): boolean {
  const { message, subscription } = Object(body);
  return typeof subscription === 'string' && typeof Object(message).messageId === 'string';
}

/** These statuses ask the client to retry later. */
const notNow: readonly number[] = [408, 425, 429];

/**
 * Whether a response ends its key. A message that was refused comes again, as a retry or from the
 * dead letters, and must then reach the handler.
 */
export const isFinal = (status: number, isPushed: boolean): boolean =>
  isPushed ? status < 300 : status < 500 && !notNow.includes(status);

/**
 * The response to a repeated request; `undefined` if too little was stored. The sender of a push
 * reads only the status, and would retry an error although the message is handled.
 */
export function replayOf(result: unknown, isPushed: boolean): Kept | undefined {
  const { status = 204, headers = {}, body = null }: Partial<Kept> = Object(result);
  return body !== null || isPushed ? { status, headers, body } : undefined;
}

/** An empty id, and what `String` makes of a missing id or of a whole user. */
const noIds: readonly string[] = ['', 'undefined', 'null', '[object Object]'];

/**
 * Checks what `scopeOf` returned. From a function that reads the request, `null` means that the
 * owner is missing, and not that there is only one.
 * @throws INVALID_SETTINGS, because all requests without an owner would share their keys
 */
export function checkedScope(scope: unknown, readsRequest: boolean): string | null {
  if (scope === null && !readsRequest) return scope;
  if (typeof scope === 'string' && !noIds.includes(scope)) return scope;
  const found =
    scope === null || typeof scope === 'string'
      ? JSON.stringify(scope)
      : `a value of type ${typeof scope}`;
  throw invalid(
    `scopeOf returned ${found}; it must return a tenant or user id as a string, so authenticate the request first. If the service has only one client, pass () => null`,
  );
}
