/**
 * Preloaded into each process that uses the test's TLS proxy. It redirects Google's host names to
 * the proxy's port on 127.0.0.1. No name is resolved by DNS, and a connection to anything but
 * loopback fails before it is made.
 */

import dns from 'node:dns';
import net from 'node:net';

const frontPort = Number(process.env.CLOUD_FRONT_PORT);
if (!(frontPort > 0)) throw new Error('CLOUD_FRONT_PORT is not set');

/** Cloud SQL's connector always calls port 3307. */
const localPorts: Readonly<Record<number, number>> = {
  443: frontPort,
  3307: Number(process.env.CLOUD_FRONT_SQL_PORT ?? frontPort),
};

const loopback = { address: '127.0.0.1', family: 4 };
const isServed = (host: string) =>
  host === loopback.address || host === 'localhost' || /\.googleapis\.com\.?$/.test(host);
const refusal = (host: string) =>
  Object.assign(new Error(`${host} is not served on loopback`), { code: 'ENOTFOUND' });

type Done = (error: Error | null, ...results: unknown[]) => void;

async function lookup(host: string, options?: unknown) {
  if (!isServed(host)) throw refusal(host);
  return Object(options).all ? [loopback] : loopback;
}

Object.assign(dns.promises, { lookup });
Object.assign(dns, {
  lookup(host: string, ...rest: unknown[]) {
    const done = rest.at(-1) as Done;
    lookup(host, rest[0]).then(
      (found) =>
        Array.isArray(found) ? done(null, found) : done(null, found.address, found.family),
      done,
    );
  },
});

// gRPC asks DNS for a service config.
for (const name of Object.keys(dns.promises).filter((one) => /^(resolve|reverse)/.test(one))) {
  for (const owner of [dns.promises, dns.promises.Resolver.prototype])
    Object.assign(owner, { [name]: (host: string) => Promise.reject(refusal(host)) });
  for (const owner of [dns, dns.Resolver.prototype])
    Object.assign(owner, {
      [name]: (host: string, ...rest: unknown[]) =>
        process.nextTick(rest.at(-1) as Done, refusal(host)),
    });
}

const { connect } = net.Socket.prototype;
Object.assign(net.Socket.prototype, {
  connect(this: net.Socket, ...given: unknown[]) {
    // `net.connect` passes its arguments as one array.
    const all = given.flat();
    const [first, second] = all;
    const options =
      typeof first === 'object'
        ? first
        : { port: first, host: typeof second === 'string' ? second : undefined };
    const { host, port, path } = options as {
      readonly host?: string;
      readonly port?: number | string;
      readonly path?: string;
    };
    const isToFront = Number(port) === 443;
    if (path || !isServed(host ?? 'localhost') || !(isToFront || Number(port) >= 1_024)) {
      process.nextTick(() => this.destroy(refusal(path ?? `${host}:${port}`)));
      return this;
    }
    const target = { ...options, host: loopback.address, port: localPorts[Number(port)] ?? port };
    return Reflect.apply(connect, this, [target, all.find((one) => typeof one === 'function')]);
  },
});
