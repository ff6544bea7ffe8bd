import http from 'node:http';
import https from 'node:https';
import type { Identity } from '../core/oidc.ts';
import type { Time } from '../core/time.ts';
import { type DispatchRequest, type DispatchResult, redirected } from './dispatch.ts';

export type Sender = ReturnType<typeof createSender>;

type Attempt = { current?: http.ClientRequest; over?: DispatchResult };

/**
 * Idle connections are closed before a server would close them, because a request on a closed
 * connection would count as a failed attempt.
 */
const idleMs = 1_000;
const maxRedirects = 10;

/** Uses `node:http`, because `fetch` takes three times as long and hides 1xx responses. */
export function createSender({ time, identity }: { time: Time; identity: Identity }) {
  const settings = { keepAlive: true, timeout: idleMs };
  const plain = { request: http.request, agent: new http.Agent(settings) };
  const secure = { request: https.request, agent: new https.Agent(settings) };
  /**
   * The attempts in progress. V8 would keep the deleted members of a long-lived Set until a major
   * collection, so this is an array.
   */
  const underWay: Attempt[] = [];
  let attempts = 0;

  const end = (attempt: Attempt, over: DispatchResult) => {
    attempt.over ??= over;
    attempt.current?.destroy();
  };
  const exchange = async (
    { url, method, headers, body }: DispatchRequest,
    attempt: Attempt,
  ): Promise<DispatchResult> => {
    if (attempt.over) return attempt.over;
    const address = new URL(url);
    const { request, agent } = address.protocol === 'https:' ? secure : plain;
    const outgoing = request(address, { method, headers: { ...headers }, agent });
    attempt.current = outgoing;
    outgoing.end(body);
    return answerTo(outgoing);
  };
  const authorized = async (request: DispatchRequest): Promise<DispatchRequest> => {
    const { tokenFor, headers } = request;
    if (!tokenFor) return request;
    const token =
      'scope' in tokenFor ? identity.accessToken(tokenFor) : await identity.token(tokenFor);
    return { ...request, headers: { ...headers, authorization: `Bearer ${token}` } };
  };
  const follow = async (request: DispatchRequest, attempt: Attempt): Promise<DispatchResult> => {
    let current = await authorized(request);
    for (let redirects = 0; ; redirects++) {
      const outcome = await exchange(current, attempt);
      const next = redirects < maxRedirects ? redirected(current, outcome) : undefined;
      if (!next || attempt.over) return attempt.over ?? outcome;
      current = next;
    }
  };
  const abort = () => {
    for (const attempt of underWay)
      end(attempt, { kind: 'unreached', reason: 'the emulator broke it off' });
  };
  return {
    /** Sends one attempt and waits for the whole answer; never rejects. */
    async send(request: DispatchRequest, deadlineMs: number): Promise<DispatchResult> {
      const attempt: Attempt = {};
      const cancel = time.after(deadlineMs, () =>
        end(attempt, { kind: 'silent', reason: `no answer within ${deadlineMs} ms` }),
      );
      underWay.push(attempt);
      attempts += 1;
      try {
        return await follow(request, attempt);
      } catch (error) {
        return {
          kind: 'unreached',
          reason: error instanceof Error ? error.message : String(error),
        };
      } finally {
        cancel();
        underWay.splice(underWay.indexOf(attempt), 1);
      }
    },
    /** How many attempts were sent. */
    attempts: (): number => attempts,
    /** Aborts the attempts in progress. */
    abort,
    close(): void {
      abort();
      plain.agent.destroy();
      secure.agent.destroy();
    },
  };
}

/**
 * Waits for the response. If the app closes the connection after a 1xx status, that status is the
 * response.
 */
function answerTo(outgoing: http.ClientRequest): Promise<DispatchResult> {
  return new Promise((resolve) => {
    let informed: number | undefined;
    let response: http.IncomingMessage | undefined;
    let reason = 'the connection ended before the answer did';
    outgoing.on('information', ({ statusCode }) => {
      informed = statusCode;
    });
    outgoing.on('response', (incoming) => {
      response = incoming.on('error', () => undefined).resume();
    });
    outgoing.on('error', ({ message }) => {
      reason = message;
    });
    outgoing.on('close', () => {
      const { location, 'retry-after': retryAfter } = response?.headers ?? {};
      const status = response ? response.complete && response.statusCode : informed;
      resolve(
        status ? { kind: 'answered', status, location, retryAfter } : { kind: 'unreached', reason },
      );
    });
  });
}
