import { answerProbeAt } from '../src/shared/backends/transports/route-probes.ts';
import type { Environment } from '../src/shared/core/options.ts';
import type { HttpFunction } from './http.ts';

/**
 * Answers the probes of `doctor --live`. They use PUT, because a function without this handler
 * would turn the body of a POST into a dead letter.
 */
export function withProbes(
  kind: string,
  environment: Environment,
  next: HttpFunction,
): HttpFunction {
  const route = { kind, subscription: environment.SUBSCRIPTION || undefined };
  return async (request, response) => {
    const reply = request.method === 'PUT' && answerProbeAt(request.headers, route);
    if (reply) response.status(reply.status).end();
    else await next(request, response);
  };
}
