/**
 * Preloaded into a test process. It maps `emulators.test` to loopback and resolves no other name.
 * With `CLIENTS=oldest`, it also loads the oldest supported clients.
 */

import dns from 'node:dns';
import { isIP } from 'node:net';

const addressOf = (name: string): string => {
  if (name !== 'emulators.test' && !isIP(name)) throw new Error(`${name} was looked up`);
  return isIP(name) ? name : '127.0.0.1';
};
const { lookup, promises } = dns;
const lookupAsync = promises.lookup;
Object.assign(dns, {
  lookup: (name: string, ...rest: unknown[]) =>
    Reflect.apply(lookup, dns, [addressOf(name), ...rest]),
});
Object.assign(promises, {
  lookup: async (name: string, options: object) => lookupAsync(addressOf(name), options),
});
// gRPC asks DNS for a service config.
Object.assign(promises, { resolveTxt: async () => [] });
Object.assign(promises.Resolver.prototype, { resolveTxt: async () => [] });

if (process.env.CLIENTS === 'oldest') await import('../../support/processes/oldest-clients.ts');
