import type { IncomingHttpHeaders } from 'node:http';
import { textOf } from '../src/shared/core/errors.ts';

export const responseTimeoutMs = 300_000;

/** The code of a request that got no response, if it has one. */
export function failureCodeOf(error: unknown): string | undefined {
  const { code } = Object(error);
  return typeof code === 'string' ? code : undefined;
}

/**
 * With several addresses, only the error of each address has a message. undici's `bad response` is
 * its refusal of an interim response that it has not asked for.
 */
export const failureTextOf = (error: unknown): string =>
  Object(error).message === 'bad response'
    ? 'turn off its unrequested 100 Continue'
    : (error instanceof AggregateError ? error.errors : [error]).map(textOf).join(', ').trim();

/** The headers of Node's `fetch`. A firewall may refuse a request without them. */
export const standardHeadersOf = ({ protocol }: URL): Readonly<Record<string, string>> => ({
  accept: '*/*',
  'accept-language': '*',
  'sec-fetch-mode': 'cors',
  'user-agent': 'node',
  'accept-encoding': protocol === 'https:' ? 'br, gzip, deflate' : 'gzip, deflate',
});

export const isLoopback = ({ hostname }: URL): boolean =>
  ['localhost', '127.0.0.1', '[::1]'].includes(hostname);

/** A body up to this size fits into a socket's send buffer, so it is sent before any response. */
export const writtenAtOnceBytes = 16_000;

/**
 * How long a body waits after its headers. A sink on the same machine can respond and close in the
 * middle of a large write, and Node drops an unread response when a write fails.
 */
export const headStartMsOf = (url: URL, bodyBytes: number): number =>
  bodyBytes > 1_000_000 && isLoopback(url) ? 20 : 0;

/** A TLS connection keeps a buffer as large as its largest request body until it closes. */
export const needsOwnConnection = ({ protocol }: URL, bodyBytes: number): boolean =>
  protocol === 'https:' && bodyBytes > 1_000_000;

/** undici does not wait for such a body, and would read it as the next response. */
export const announcesForbiddenBody = (status: number, headers: IncomingHttpHeaders): boolean =>
  (status === 204 || status === 304) && 'transfer-encoding' in headers;
