import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { isDeepStrictEqual } from 'node:util';
import { invalid, textOf } from '../shared/core/errors.ts';
import type { Log } from '../shared/core/ports.ts';
import type { Context } from './context.ts';
import type { ReleaseScope } from './ports.ts';
import type { TaskAnswer, UnreadTaskCall } from './task-calls.ts';

/** Takes a request of Node's `http`, or of Express, which may have read the body already. It never rejects. */
export type ReleaseListener = (request: IncomingMessage & { readonly body?: unknown }, response: ServerResponse) => Promise<void>;

/** @param answer may reject, if the release cannot be opened */
export function releaseListener(answer: (call: UnreadTaskCall) => Promise<TaskAnswer>, log: Log): ReleaseListener {
  const answerTo = async (request: Parameters<ReleaseListener>[0]): Promise<TaskAnswer> => {
    if (request.method !== 'POST') return { status: 405, text: 'only POST is answered' };
    const { headers, body } = request;
    return answer({ headers, body, ...(!isParsed(request) && { readBody: () => bodyOf(request) }) });
  };
  return async (request, response) => {
    const { status, text = '' } = await answerTo(request).catch((error: unknown) => {
      log.warn({ reason: textOf(error) }, 'not released');
      return { status: 503, text: 'the release is not available; its log says why' };
    });
    // A framework may have answered already, after a timeout of its own.
    if (!response.headersSent) response.writeHead(status, { 'content-type': 'text/plain' }).end(text);
  };
}

/** A parser of Express 4 sets `body` to `{}` also for a content type that it does not read. */
const isParsed = ({ body, readable }: Parameters<ReleaseListener>[0]): boolean =>
  body !== undefined && body !== null && !(readable && isDeepStrictEqual(body, {}));

/** Larger than any task. */
const maxBodyBytes = 2_000_000;

/** @throws INVALID_SETTINGS if the body is gone: an empty text would end the task as a dead letter without its message */
async function bodyOf(request: IncomingMessage): Promise<string | TaskAnswer> {
  if (request.readableDidRead) throw invalid('the body was read before release got the request; put it in request.body');
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of request as AsyncIterable<Buffer | string>) {
      bytes += chunk.length;
      if (bytes > maxBodyBytes) return { status: 413, text: 'no task is so large' };
      chunks.push(Buffer.from(chunk));
    }
  } catch {
    return { status: 400, text: 'the request ended before its body did' };
  }
  return Buffer.concat(chunks).toString();
}

const registerTimeoutMs = 10_000;
/** An emulator in another process forgets its release servers when it restarts. */
const renewEveryMs = 2_000;

export type ReleaseServer = { close(): Promise<void> };

/** Releases delayed messages for an emulator, which has no App Engine. A server on standby takes only the tasks that no other server takes. */
export async function serveReleases(
  { config, emulator, log, restore }: Pick<Context, 'config' | 'emulator' | 'log' | 'restore'>,
  listener: ReleaseListener,
  scope: ReleaseScope,
): Promise<ReleaseServer> {
  const server = createServer((request, response) => void listener(request, response));
  await new Promise<void>((resolve, reject) => server.once('error', reject).listen(0, '127.0.0.1', resolve));
  if (scope.standby) server.unref();
  const address = server.address();
  const url = `http://127.0.0.1:${typeof address === 'object' && address ? address.port : 0}`;
  const register = async (method: 'PUT' | 'DELETE', renew = false): Promise<void> => {
    if (emulator) return method === 'PUT' ? emulator.tasks.serveAppEngine(url, scope) : emulator.tasks.leaveAppEngine(url);
    const request = { method, body: JSON.stringify({ url, ...scope, renew }), signal: AbortSignal.timeout(registerTimeoutMs) };
    const response = await fetch(`http://${config.emulators.tasks}/app-engine`, request);
    const answer = await response.text();
    if (!response.ok) throw new Error(`it answered ${response.status}: ${answer.slice(0, 300).trim()}`);
    if (renew && JSON.parse(answer).isNew === true) await restore();
  };
  await register('PUT').catch((error: unknown) =>
    // A process on standby may never meet a delayed message.
    log[scope.standby ? 'debug' : 'warn'](
      { reason: textOf(error) },
      'the emulator of Cloud Tasks was not told who releases delayed messages; start it with the URL of an app that does',
    ),
  );
  let renewing: Promise<unknown> | undefined;
  const renew = () => {
    renewing ??= register('PUT', true)
      .catch((error: unknown) => log.debug({ reason: textOf(error) }, 'not registered with the emulator again'))
      .finally(() => (renewing = undefined));
  };
  const renewal = emulator ? undefined : setInterval(renew, renewEveryMs).unref();
  return {
    async close() {
      clearInterval(renewal);
      await renewing;
      await register('DELETE').catch(() => {});
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}
