import type { OutgoingHttpHeaders } from 'node:http';
import { attempted, invalid } from '../shared/core/errors.ts';
import { tryParseJson } from '../shared/core/json.ts';
import { asBuffer } from '../shared/core/message.ts';

/** The stored first response. `body` is base64, or null if it was too large. */
export type Kept = {
  readonly status: number;
  readonly headers: OutgoingHttpHeaders;
  readonly body: string | null;
};

/** The envelope of a pushed message, if the body is one, whether it is parsed, text or bytes. */
export function envelopeIn(body: unknown): object | undefined {
  const text = body instanceof Uint8Array ? asBuffer(body).toString() : body;
  const parsed = Object(typeof text === 'string' ? tryParseJson(text) : text);
  const { message, subscription } = parsed;
  const isPush = typeof subscription === 'string' && typeof Object(message).messageId === 'string';
  return isPush ? parsed : undefined;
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

/** An empty id, and what `String` or a template makes of missing ids or of a whole user. */
const noId = /^(?:(?:undefined|null|\[object Object\])[ /:|_.,-]*)*$/;

/**
 * Wraps `scopeOf` in a check of its results. From a function that reads the request, or has found an
 * owner before, `null` means that the owner is missing, and not that there is only one.
 */
export function checkedScopeOf<R extends object>(scopeOf: (request: R) => unknown) {
  let isSingle: boolean | undefined;
  return (request: R): string | null => {
    const scope = scopeOf(request);
    isSingle = scope === null && (isSingle ?? ignoresRequest(scopeOf));
    return isSingle ? null : checkedOwner(scope);
  };
}

/** `length` does not count a rest parameter, as in a wrapper, or one with a default value. */
function ignoresRequest<R extends object>(scopeOf: (request: R) => unknown): boolean {
  const { proxy: unreadable, revoke } = Proxy.revocable({} as R, {});
  revoke();
  return attempted(() => scopeOf.length === 0 && scopeOf(unreadable) === null) ?? false;
}

/** @throws INVALID_SETTINGS, because all requests without an owner would share their keys */
function checkedOwner(scope: unknown): string {
  if (typeof scope === 'string' && !noId.test(scope)) return scope;
  const found =
    scope === null || typeof scope === 'string'
      ? JSON.stringify(scope)
      : `a value of type ${typeof scope}`;
  throw invalid(
    `scopeOf returned ${found}; it must return a tenant or user id as a string, so authenticate the request first. If the service has only one client, pass () => null`,
  );
}
