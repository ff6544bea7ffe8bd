import type { IncomingMessage, RequestListener } from 'node:http';
import type { Registry } from '../core/grpc.ts';
import type { Identity } from '../core/oidc.ts';

/** Whether a request is for the REST side of a service. */
export const isRest = ({ url = '' }: IncomingMessage): boolean => /^\/v[12](\/|\?|$)/.test(url);

/**
 * REST for every method that `register` serves over gRPC. Most clients speak gRPC, so it is loaded
 * with the first request.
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
