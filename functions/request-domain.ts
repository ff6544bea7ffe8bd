import { AsyncLocalStorage } from 'node:async_hooks';
import type { Domain } from 'node:domain';
import { type Handler, recheckOnRead } from '../src/shared/core/delivery.ts';
import { type AsyncScope, captureScope } from '../src/shared/execution/executor.ts';
import type { HttpFunction } from './http.ts';

// The Functions Framework runs each request in a `node:domain`, so that an uncaught error fails only
// that request. A domain is entered and left around every promise and callback, which would take a
// third of a function's CPU time. So only the code of a module sink runs in the domain.

const requestDomain = new AsyncLocalStorage<Domain | undefined>();

export const outsideDomain =
  (handle: HttpFunction): HttpFunction =>
  (request, response) => {
    const { domain } = process as { readonly domain?: Domain };
    domain?.exit();
    return requestDomain.run(domain, handle, request, response);
  };

/** Wraps a user's function, so that its uncaught errors fail the request that has called it. */
export const insideDomain =
  <Args extends unknown[], Result>(call: (...args: Args) => Result) =>
  (...args: Args): Promise<Awaited<Result>> => {
    const domain = requestDomain.getStore();
    domain?.enter();
    try {
      // A lazy thenable, such as a query builder, does its work where it becomes a promise.
      return Promise.resolve(call(...args));
    } finally {
      domain?.exit();
    }
  };

/** `insideDomain` for a handler, and for the listeners of its signal, which the toolkit calls. */
export const handlerInsideDomain = (handler: Handler): Handler =>
  insideDomain((message, context) => {
    const domain = requestDomain.getStore();
    if (domain) Object.assign(context, { signal: abortingInside(domain, context.signal) });
    return handler(message, context);
  });

function abortingInside(domain: Domain, source: AbortSignal): AbortSignal {
  if (source.aborted) return source;
  const controller = new AbortController();
  source.addEventListener('abort', () => domain.run(() => controller.abort(source.reason)));
  return recheckOnRead(controller.signal, () => source.aborted);
}

/**
 * The async context of stored messages, such as retries, which have no request of their own. They
 * get the domain of the request that runs them.
 */
export function scopeWithRequestDomain(): AsyncScope {
  const startup = captureScope();
  return {
    runInAsyncScope(work) {
      const domain = requestDomain.getStore();
      return startup.runInAsyncScope(() => requestDomain.run(domain, work));
    },
  };
}
