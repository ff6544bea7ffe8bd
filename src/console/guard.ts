import type { IncomingHttpHeaders } from 'node:http';

/**
 * `read` allows every page, and `act` also allows every action. A list allows every page and the
 * named actions, such as `fifo.resume`.
 */
export type Access = 'none' | 'read' | 'act' | readonly string[];

/** A console user and their permissions. `name` is logged with each action. */
export type Caller = { readonly access: Access; readonly name?: string | undefined };

/** @throws TypeError for what an `access` function may return by mistake, such as `false` */
export function checkedCaller(caller: Caller): Caller {
  const { access } = Object(caller);
  if (Array.isArray(access) || ['none', 'read', 'act'].includes(access)) return caller;
  throw new TypeError(
    "access must return { access }, with 'none', 'read', 'act' or a list of action names",
  );
}

type RequestHead = { readonly method?: string | undefined; readonly headers: IncomingHttpHeaders };

/**
 * Returns why a request is refused, regardless of the user. Returns `undefined` for a request from
 * a page of this console, a link or a bookmark.
 *
 * Any site that an operator visits can send requests to loopback. Such requests are recognised by
 * headers that a page cannot change: `Host` reveals DNS rebinding, and `Sec-Fetch-Site` or `Origin`
 * reveals a cross-site request.
 *
 * @param hosts the allowed host names in lower case, in addition to loopback names
 */
export function refusalOf(
  { method = 'GET', headers }: RequestHead,
  hosts: readonly string[],
): string | undefined {
  const { host = '', origin, 'sec-fetch-site': site, 'sec-fetch-mode': mode } = headers;
  if (!isOwnHost(host, hosts))
    return `the host "${hostNameOf(host)}" is not allowed; allow it with --allow-host, or with the hosts option of consoleHandler`;
  if (method === 'GET' || method === 'HEAD') {
    const isOfOtherPage = site === 'cross-site' || site === 'same-site';
    return isOfOtherPage && mode !== 'navigate'
      ? 'cross-site requests are not allowed; open the console directly'
      : undefined;
  }
  // `Sec-Fetch-Site` takes precedence: behind a proxy that rewrites the host, `Origin` and `Host`
  // differ even for the console's own pages.
  const isOwn =
    site === undefined
      ? origin !== undefined && hostOf(origin) === host.toLowerCase()
      : site === 'same-origin';
  return isOwn ? undefined : 'actions are accepted only from pages of this console';
}

const loopback = ['localhost', '127.0.0.1', '[::1]'];

const hostNameOf = (host: string): string => host.toLowerCase().replace(/:\d+$/, '');

/** Whether a `Host` header names loopback or one of `hosts`. */
export const isOwnHost = (host: string | undefined, hosts: readonly string[]): boolean =>
  [...loopback, ...hosts].includes(hostNameOf(host ?? ''));

const hostOf = (origin: string): string | undefined => URL.parse(origin)?.host;

export function mayAct(access: Access, action: string): boolean {
  return typeof access === 'string' ? access === 'act' : access.includes(action);
}
