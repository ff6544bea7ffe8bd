import type { Request, Response } from '@google-cloud/functions-framework';
import { type Base, pushingSubscription } from '../src/runtime/clients.ts';
import { type Ask, createReadiness } from '../src/runtime/readiness.ts';
import type { VerdictHandler } from '../src/shared/core/delivery.ts';
import { system } from '../src/shared/core/time.ts';
import { createPush, type PushAnswer, type PushRequest } from '../src/shared/transports/push.ts';
import { bodyBytes, maxBodyBytes, parseCompressed, sentHeaders } from './body-bytes.ts';

export type HttpFunction = (request: Request, response: Response) => Promise<void>;

/** Paths that a schedule posts to. */
export type Commands = Readonly<Record<string, () => Promise<object>>>;

/** Gives pushes to a handler. `/ready` asks its stores. */
export function handlerFunction(base: Base, handle: VerdictHandler, asks: readonly Ask[], commands?: Commands): HttpFunction {
  const push = createPush({ ...base, handle, system, subscription: pushingSubscription(base)?.name });
  return pushFunction(push, commands, createReadiness(asks, system.clock, base.log));
}

const tooLarge: PushAnswer = { status: 413, text: `a body may have ${maxBodyBytes} bytes at most` };
const readyPaths = new Set(['/ready', '/readyz']);

/**
 * Pushes as an HTTP function. GET and HEAD are probes: any path says that the process takes requests, `/ready` whether its stores answer.
 */
export function pushFunction(
  push: (request: PushRequest) => Promise<PushAnswer>,
  commands: Commands = {},
  isReady: () => Promise<boolean> = async () => true,
): HttpFunction {
  return async (request, response) => {
    const { method, path } = request;
    const command = commands[path];
    if (method === 'POST' && command) {
      response.status(200).json(await command());
      return;
    }
    // A test, or an app that mounts the function, has read the body already.
    if (method === 'POST' && request.readableEnded !== false) {
      const { status, text } = await push({ headers: sentHeaders(request), body: request.body, rawBody: request.rawBody });
      response.status(status).send(text);
      return;
    }
    if (method === 'POST') {
      const [headers, rawBody] = [sentHeaders(request), await bodyBytes(request)];
      const { status, text } = rawBody ? await push({ headers, body: parseCompressed(headers, rawBody), rawBody }) : tooLarge;
      if (text === undefined) response.status(status).end();
      else response.status(status).send(text);
      return;
    }
    // A schedule that asks for a command by GET is to hear that nothing was done.
    if ((method !== 'GET' && method !== 'HEAD') || command) {
      response
        .status(405)
        .set('allow', command ? 'POST' : 'GET, HEAD, POST')
        .send('only POST is answered');
      return;
    }
    const isWell = !readyPaths.has(path) || (await isReady());
    response
      .status(isWell ? 200 : 503)
      .set('cache-control', 'no-store')
      .type('text/plain')
      .send(isWell ? 'ok' : 'a store gives no answer');
  };
}
