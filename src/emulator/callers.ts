import type { IncomingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';

export type CalledWith = {
  readonly method?: string | undefined;
  readonly headers: IncomingHttpHeaders;
};

/**
 * Builds the advice for a rejected host name. The advice depends on which CLI command is running.
 */
export type HostAdvice = (name: string) => string;

const allowHost: HostAdvice = (name) => `to allow it, start the emulator with --allow-host ${name}`;

/**
 * Returns the reason to reject a plain HTTP request, or `undefined` to allow the request. Any web
 * page that a developer visits can reach loopback. Such a request is recognized by the browser's
 * origin headers or, after DNS rebinding, by the page's own name in the Host header.
 *
 * @param allowedHosts additional host names of this machine
 */
export function refusalOf(
  { method, headers }: CalledWith,
  allowedHosts: readonly string[],
  hostAdvice = allowHost,
): string | undefined {
  const { host = '', origin, 'sec-fetch-site': site } = headers;
  if (origin !== undefined && originHost(origin) !== host.toLowerCase())
    return `a page of ${origin} may not call the emulator`;
  const isFollowedLink = method === 'GET' && headers['sec-fetch-mode'] === 'navigate';
  if ((site === 'cross-site' || site === 'same-site') && !isFollowedLink)
    return 'a page of another site may not call the emulator';
  const name = hostNameOf(host);
  if (isLocalOrAddress(name) || allowedHosts.includes(name)) return undefined;
  const isFromBrowser = origin !== undefined || site !== undefined;
  if (!isFromBrowser && isPrivateName(name)) return undefined;
  return `the host ${name} is not allowed; ${hostAdvice(name)}`;
}

/**
 * Normalizes an allowed host for comparison with requests: lower case, without a port.
 * @throws Error unless the value is a single host name
 */
export function checkHost(given: string): string {
  const name = hostNameOf(given.trim());
  if (!/^[\w-]+(\.[\w-]+)*$/.test(name))
    throw new Error(
      `the allowed host is "${given}"; it must be one name, such as emulator.example.com`,
    );
  return name;
}

/**
 * Validates and normalizes the listen address. An empty address is rejected, because it would mean
 * every network interface.
 * @throws Error unless the value is an IP address or a host name
 */
export function checkAddress(given: string): string {
  const host = given
    .trim()
    .toLowerCase()
    .replace(/^\[(.*)\]$/, '$1');
  if (isIP(host) !== 0) return host;
  if (!/^\w[\w-]*(\.[\w-]+)*\.?$/.test(host))
    throw new Error(
      `the host is "${given}"; it must be an address without a port, such as 127.0.0.1, or 0.0.0.0 for every network`,
    );
  if (numericHost.test(host))
    throw new Error(
      `the host is "${given}", which clients read as an IP address; it must be a name with a letter, or an address such as 127.0.0.1`,
    );
  return host;
}

/** Matches names that URLs and resolvers read as an IPv4 address, such as `0` for `0.0.0.0`. */
const numericHost = /^(\d+|0x[\da-f]*)(\.(\d+|0x[\da-f]*))*\.?$/;

const originHost = (origin: string): string | undefined =>
  /^https?:\/\/(.+)$/.exec(origin.toLowerCase())?.[1];

const hostNameOf = (host: string): string =>
  host
    .toLowerCase()
    .replace(/:\d*$/, '')
    .replace(/^\[(.*)\]$/, '$1')
    .replace(/\.$/, '');

/**
 * Hosts that are safe from DNS rebinding: localhost and IP addresses. An empty host is safe too,
 * because browsers always send the Host header.
 */
const isLocalOrAddress = (name: string): boolean =>
  name === '' || name === 'localhost' || name.endsWith('.localhost') || isIP(name) !== 0;

/**
 * Names that cannot be registered in public DNS, such as a container's name or
 * `host.docker.internal`.
 */
const isPrivateName = (name: string): boolean => !name.includes('.') || name.endsWith('.internal');
