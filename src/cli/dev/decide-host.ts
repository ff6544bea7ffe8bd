import { isIPv4, isIPv6 } from 'node:net';
import { checkAddress, type HostAdvice } from '../../emulator/callers.ts';
import { textOf } from '../../shared/core/errors.ts';
import { UsageError } from '../command-line/failure.ts';

/** The host names that a route's `http://` URL may have without `--host`. */
export const localNames: readonly string[] = ['localhost', '127.0.0.1', '[::1]'];

/**
 * Parses the value of `--host`.
 * @throws UsageError
 */
export function parseHost(value: string | undefined): string | undefined {
  if (value === undefined) return undefined;
  const host = checkedHost(value);
  // Google's gRPC client would read `[::1]:8085` as the host `[`, so `dev` would never be ready.
  if (isIPv6(host) && !isEveryNetwork(host))
    throw new UsageError(
      `--host is "${value}"; Google's Pub/Sub client for Node.js cannot call an IPv6 address, so pass a host name, an IPv4 address, or :: for every network`,
    );
  return host;
}

function checkedHost(value: string): string {
  try {
    return checkAddress(value.trim());
  } catch (error) {
    throw new UsageError(textOf(error).replace(/^the host/, '--host'));
  }
}

/** The advice for a refused host name. It does not suggest `--allow-host`, which `dev` lacks. */
export const hostAdvice: HostAdvice = () =>
  'call dev by its IP address or by the name in --host; a program may also use a name without dots, or one that ends in .internal';

export const isEveryNetwork = (host: string | undefined): boolean =>
  host === '0.0.0.0' || host === '::';

/**
 * Whether a socket's address is a loopback address. A server on `::` sees an IPv4 client as
 * `::ffff:127.0.0.1`, and a closed socket has no address.
 */
export function isLoopbackAddress(address = ''): boolean {
  const ipv4 = address.replace(/^::ffff:/i, '');
  return address === '::1' || (isIPv4(ipv4) && ipv4.startsWith('127.'));
}

/** @param hostname in URL form, with brackets around an IPv6 address */
export const isLoopbackName = (hostname: string): boolean =>
  localNames.includes(hostname) || isLoopbackAddress(hostname);

/** Whether a URL's host name is known to lead to a server that listens on `host`. */
export function leadsTo(hostname: string, host = '127.0.0.1'): boolean {
  if (isEveryNetwork(host)) return isLoopbackName(hostname) || hostname === '0.0.0.0';
  return hostname === host || (localNames.includes(hostname) && localNames.includes(host));
}
