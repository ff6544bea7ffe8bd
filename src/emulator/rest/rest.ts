import type { IncomingMessage, RequestListener } from 'node:http';
import type { Registry } from '../core/grpc.ts';
import type { Identity } from '../core/oidc.ts';

/** Whether a request's path belongs to a service's REST API. */
export const isRest = ({ url = '' }: IncomingMessage): boolean => /^\/v[12](\/|\?|$)/.test(url);

/**
 * Serves REST for every gRPC method that `register` adds. Most clients use gRPC, so the REST code
 * is loaded on the first request.
 */
export function createRest(
  register: (server: Registry) => void,
  identity: Identity,
): RequestListener {
  let loading: Promise<RequestListener> | undefined;
  return (request, response) => {
    loading ??= import('./serve.ts').then(({ serveRest }) => serveRest(register, identity));
    loading.then(
      (listener) => listener(request, response),
      (error: Error) =>
        response.writeHead(500, { 'content-type': 'text/plain' }).end(`${error.message}\n`),
    );
  };
}
