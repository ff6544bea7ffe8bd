import type { IncomingHttpHeaders } from 'node:http';
import type { Request, Response } from '@google-cloud/functions-framework';
import { maxPushBytes, readUpload } from '../src/shared/backends/transports/bodies.ts';
import { createBodyBudget } from '../src/shared/backends/transports/body-budget.ts';
import type { PushAnswer } from '../src/shared/backends/transports/push.ts';
import { system } from '../src/shared/core/time.ts';
import { parsedBodyOf, sentHeaders } from './body-bytes.ts';
import type { PushService } from './push-service.ts';

export type HttpFunction = (request: Request, response: Response) => Promise<void>;

const readyPaths = new Set(['/ready', '/readyz']);

/**
 * Exposes a service as an HTTP function. GET and HEAD are health checks: `/ready` checks the
 * stores, and other paths report liveness.
 */
export function httpFunction({
  push,
  commands = {},
  isReady = async () => true,
  onRefusedShape,
}: PushService): HttpFunction {
  const budget = createBodyBudget(system.clock);
  const answerTo = async (headers: IncomingHttpHeaders, rawBody: Buffer): Promise<PushAnswer> => {
    const parsed = parsedBodyOf(headers, rawBody, onRefusedShape !== undefined);
    if ('body' in parsed) return push({ headers, body: parsed.body, rawBody });
    onRefusedShape?.(parsed.text);
    return parsed;
  };
  return async (request, response) => {
    const { method, path } = request;
    const command = commands[path];
    if (method === 'POST' && command) {
      response.status(200).json(await command());
      return;
    }
    // A test, or an app that mounts the function, has read the body already.
    if (method === 'POST' && request.readableEnded !== false) {
      const { status, text } = await push({
        headers: sentHeaders(request),
        body: request.body,
        rawBody: request.rawBody,
      });
      response.status(status).send(text);
      return;
    }
    if (method === 'POST') {
      if (response.closed) return;
      const headers = sentHeaders(request);
      // A function has no concurrency limit of its own, so a push keeps its share while it runs.
      const share = budget.share();
      response.once('close', share.release);
      const upload = { chunks: request, length: headers['content-length'] };
      const rawBody = await readUpload(upload, maxPushBytes, share);
      const { status, text } = 'status' in rawBody ? rawBody : await answerTo(headers, rawBody);
      if (text === undefined) response.status(status).end();
      else response.status(status).send(text);
      return;
    }
    // Reject a GET on a command path, so that a misconfigured scheduler job fails visibly.
    if ((method !== 'GET' && method !== 'HEAD') || command) {
      response
        .status(405)
        .set('allow', command ? 'POST' : 'GET, HEAD, POST')
        .send('only POST is answered');
      return;
    }
    const isHealthy = !readyPaths.has(path) || (await isReady());
    response
      .status(isHealthy ? 200 : 503)
      .set('cache-control', 'no-store')
      .type('text/plain')
      .send(isHealthy ? 'ok' : 'a store gives no answer');
  };
}
