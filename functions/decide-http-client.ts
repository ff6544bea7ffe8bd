import type { IncomingHttpHeaders } from 'node:http';
import { textOf } from '../src/shared/core/errors.ts';
import type { Environment } from '../src/shared/core/options.ts';

// Sinks, proxies and filters on error codes depend on how Node's `fetch` behaves, so the HTTP client
// has the same headers, time limits, proxy rules and error codes.

export const connectTimeoutMs = 10_000;
export const responseTimeoutMs = 300_000;

export const failureCodes = {
  connectTimeout: 'UND_ERR_CONNECT_TIMEOUT',
  responseTimeout: 'UND_ERR_HEADERS_TIMEOUT',
  closed: 'UND_ERR_SOCKET',
} as const;

/** The code of a request that got no response, if it has one. */
export function failureCodeOf(error: unknown): string | undefined {
  const { code, message } = Object(error);
  if (code === 'ECONNRESET' && message === 'socket hang up') return failureCodes.closed;
  if (code === 'HPE_HEADER_OVERFLOW') return 'UND_ERR_HEADERS_OVERFLOW';
  if (code === 'ERR_PROXY_TUNNEL') return 'UND_ERR_ABORTED';
  return typeof code === 'string' ? code : undefined;
}

/** The reason of a request that got no response, without the password of a proxy. */
export function failureTextOf(error: unknown): string {
  // With several addresses, only the error of each address has a message.
  const errors: unknown[] = error instanceof AggregateError ? error.errors : [error];
  return errors
    .map(textOf)
    .join(', ')
    .replace(/(?<=:\/\/)\S*@/g, '')
    .trim();
}

export const standardHeadersOf = ({ protocol }: URL): Readonly<Record<string, string>> => ({
  accept: '*/*',
  'accept-language': '*',
  'sec-fetch-mode': 'cors',
  'user-agent': 'node',
  'accept-encoding': protocol === 'https:' ? 'br, gzip, deflate' : 'gzip, deflate',
});

export const isLoopback = ({ hostname }: URL): boolean =>
  ['localhost', '127.0.0.1', '[::1]'].includes(hostname);

/**
 * How long a body waits after its headers. A sink on the same machine can respond and close in the
 * middle of a large write, and Node drops an unread response when a write fails.
 */
export const headStartMsOf = (url: URL, bodyBytes: number): number =>
  bodyBytes > 1_000_000 && isLoopback(url) ? 20 : 0;

/** A TLS connection keeps a buffer as large as its largest request body until it closes. */
const maxKeptTlsBytes = 1_000_000;

/** Whether a connection may be used again after this request and its response. */
export function isReusable(
  { protocol }: URL,
  bodyBytes: number,
  status: number,
  headers: IncomingHttpHeaders,
): boolean {
  if (protocol === 'https:' && bodyBytes > maxKeptTlsBytes) return false;
  // Node does not wait for a body that the status forbids, and would read it as the next response.
  const announcesBody = Number(headers['content-length']) > 0 || 'transfer-encoding' in headers;
  return !(announcesBody && (status === 204 || status === 304));
}

/** Most servers close an idle connection after five seconds or more. */
const defaultIdleMs = 4_000;
const idleMarginMs = 2_000;
const longestIdleMs = 600_000;

/**
 * How long a connection may stay idle; 0 if it must be closed at once. A request that is sent while
 * the server closes the connection would fail, so the client closes it first.
 * @param keepAlive the response's `Keep-Alive` header
 */
export function idleMsOf(keepAlive: string | undefined): number {
  const [, seconds] = /timeout=(\d+)/.exec(keepAlive ?? '') ?? [];
  if (seconds === undefined) return defaultIdleMs;
  return Math.max(Math.min(Number(seconds) * 1_000 - idleMarginMs, longestIdleMs), 0);
}

/**
 * The URL of the proxy for a server. Node's agents have other rules: they do not use `http_proxy`
 * for HTTPS, and a name in `no_proxy` does not cover its subdomains.
 */
export function proxyOf(url: URL, environment: Environment): string | undefined {
  const read = (name: string) => environment[name] ?? environment[name.toUpperCase()] ?? '';
  const isHttps = url.protocol === 'https:';
  const port = url.port || (isHttps ? '443' : '80');
  const isExcluded = (entry: string) => {
    const [, host = '', onlyPort = port] = /^(?:\*?\.)?(.*?)(?::(\d+))?$/.exec(entry) ?? [];
    return onlyPort === port && `.${url.hostname}`.endsWith(`.${host.toLowerCase()}`);
  };
  const excluded = read('no_proxy');
  if (excluded === '*' || excluded.match(/[^,\s]+/g)?.some(isExcluded)) return undefined;
  return (isHttps && read('https_proxy')) || read('http_proxy') || undefined;
}
