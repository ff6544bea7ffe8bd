import type { IncomingMessage, ServerResponse } from 'node:http';
import { invalid } from '../shared/core/errors.ts';
import { checkedOptions, checkValue, is, isPlainObject } from '../shared/core/option-checks.ts';

/** The URL of a running service, or a request listener such as an Express app. */
export type Service = string | ((request: IncomingMessage, response: ServerResponse) => unknown);

export type FunctionsOptions = {
  /** The service at the end of the chain of `delay`, `dedup` and `fifo`. Publish to `ptk-delayed`. */
  readonly chain?: Service | undefined;
  /** The service of each topic's route. */
  readonly routes?: Readonly<Record<string, Service>> | undefined;
};

const service = is.secret(
  is.either(is.matching(/^https?:\/\//, 'an http:// or https:// URL'), is.function),
);

/** @throws INVALID_SETTINGS */
export function checkedFunctions(given: FunctionsOptions): FunctionsOptions {
  const options = checkedOptions('startFunctions', given, {
    chain: service,
    routes: is.rule('an object with a service for each topic', isPlainObject),
  });
  const routes = Object.entries(options.routes ?? {});
  for (const [topic, one] of routes) checkValue('startFunctions', `routes.${topic}`, one, service);
  if (options.chain === undefined && routes.length === 0)
    throw invalid('startFunctions needs chain, routes or both');
  return options;
}
