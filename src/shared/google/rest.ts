import type { Agent, OutgoingHttpHeaders } from 'node:http';
import { textOf } from '../core/errors.ts';
import type { Environment } from '../core/options.ts';
import { jittered, pause, system } from '../core/time.ts';
import { isLean, loadClient } from '../packages.ts';

/** The statuses of Google's services; the place of each is its code in gRPC. */
const statuses = `OK CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED NOT_FOUND ALREADY_EXISTS PERMISSION_DENIED RESOURCE_EXHAUSTED
  FAILED_PRECONDITION ABORTED OUT_OF_RANGE UNIMPLEMENTED INTERNAL UNAVAILABLE DATA_LOSS UNAUTHENTICATED`.split(/\s+/);

export type RestCall = {
  /** Below `/v1/`, not encoded. */
  readonly path: string;
  /** A call without one is a GET. */
  readonly body?: object;
  readonly headers?: Readonly<Record<string, string>>;
  /** Statuses after which the call is sent again, as Google's client has them for its method. A broken connection is UNAVAILABLE. */
  readonly again: readonly string[];
};

/** Calls a service of Google's by JSON over HTTP. @throws an error with the `code` and text that a gRPC client gives it */
export type Rest = <Answer>(call: RestCall) => Promise<Answer>;

const scopes = { firestore: 'https://www.googleapis.com/auth/datastore', pubsub: 'https://www.googleapis.com/auth/pubsub' };

/** Variables by which Google's clients go elsewhere, or another way. */
const ofTheClients = `CLOUDSDK_API_ENDPOINT_OVERRIDES_PUBSUB GOOGLE_API_USE_CLIENT_CERTIFICATE GOOGLE_API_USE_MTLS_ENDPOINT
  GOOGLE_CLOUD_UNIVERSE_DOMAIN GRPC_DEFAULT_SSL_ROOTS_FILE_PATH grpc_proxy http_proxy https_proxy`.split(/\s+/);

/** The way to a service or its emulator; undefined where the process is set up for something that only Google's client does. */
export function restOf(service: keyof typeof scopes, environment: Environment): Rest | undefined {
  if (!isLean()) return undefined;
  const emulator = environment[`${service.toUpperCase()}_EMULATOR_HOST`];
  if (emulator)
    return /^[\w.-]+:\d+$/.test(emulator) ? restAt(`http://${emulator}`, async () => ({ authorization: 'Bearer owner' })) : undefined;
  if (ofTheClients.some((name) => environment[name])) return undefined;
  return restAt(`https://${service}.googleapis.com`, defaultCredentials(scopes[service]));
}

type Credentials = () => Promise<OutgoingHttpHeaders>;

/** The headers of the application's default credentials; Google's library keeps the token, and renews it. */
export function defaultCredentials(scope: string): Credentials {
  let auth: { getRequestHeaders(): Promise<Headers> } | undefined;
  return async () => {
    if (!auth) {
      const { GoogleAuth } = await loadClient('auth', () => import('google-auth-library'));
      auth ??= new GoogleAuth({ scopes: [scope] });
    }
    return Object.fromEntries(await auth.getRequestHeaders());
  };
}

const firstPauseMs = 100;
/** An idle connection is closed long before a NAT on its way forgets it. */
const idleMs = 60_000;

/** @param timeoutMs of a call with all its tries; by default the time in which the gRPC clients replace a silent connection */
export function restAt(origin: string, credentials: Credentials, timeoutMs = 15_000): Rest {
  const { clock } = system;
  const { protocol, hostname, port } = new URL(origin);
  const http = protocol === 'https:' ? process.getBuiltinModule('node:https') : process.getBuiltinModule('node:http');
  const agent = new http.Agent({ keepAlive: true, timeout: idleMs });

  const sent = ({ path, body, headers }: RestCall, leftMs: number): Promise<unknown> => {
    const { promise, resolve, reject } = Promise.withResolvers();
    const json = body && JSON.stringify(body);
    let request: ReturnType<typeof http.request> | undefined;
    let isOver = false;
    const fail = (status: string, reason: string) => {
      if (isOver) return;
      isOver = true;
      request?.destroy();
      closeIdle(agent);
      reject(statusError(status, reason));
    };
    const broken = (error: unknown) => fail('UNAVAILABLE', textOf(error));
    const cancel = clock.after(leftMs, () => fail('DEADLINE_EXCEEDED', `${origin} gave no answer within ${timeoutMs} ms`));
    const send = (login: OutgoingHttpHeaders) => {
      if (isOver) return;
      const all = { 'content-type': 'application/json', ...login, ...headers };
      request = http.request({ agent, hostname, port, method: body ? 'POST' : 'GET', path: `/v1/${encodeURI(path)}`, headers: all });
      request.on('error', broken).on('response', (response) => {
        const chunks: Buffer[] = [];
        response.on('error', broken).on('data', (chunk: Buffer) => chunks.push(chunk));
        response.on('end', () => resolve(answerOf(response.statusCode, Buffer.concat(chunks).toString())));
      });
      request.end(json);
    };
    credentials()
      .then(send)
      .catch((error: unknown) => fail('UNKNOWN', textOf(error)));
    return promise.finally(cancel);
  };

  return async <Answer>(call: RestCall) => {
    const untilMs = clock.monotonicMs() + timeoutMs;
    for (let [leftMs, pauseMs] = [timeoutMs, firstPauseMs]; ; pauseMs *= 1.3) {
      try {
        return (await sent(call, leftMs)) as Answer;
      } catch (error) {
        if (!call.again.includes((error as StatusError).status) || clock.monotonicMs() + pauseMs >= untilMs) throw error;
        await pause(clock, jittered(system, pauseMs));
        leftMs = untilMs - clock.monotonicMs();
        // A process that was frozen meanwhile sends nothing that its caller has given up.
        if (leftMs <= 0) throw error;
      }
    }
  };
}

/** What has ended one connection has likely ended those beside it, and each would fail a call of its own. */
function closeIdle({ freeSockets }: Agent): void {
  for (const socket of Object.values(freeSockets).flat()) socket?.destroy();
}

type StatusError = Error & { readonly code: number; readonly status: string };

function statusError(status: string, reason: string): StatusError {
  const code = statuses.indexOf(status);
  return Object.assign(new Error(`${code} ${status}: ${reason}`), { code, status });
}

type Told = { readonly error?: { readonly status?: string; readonly message?: string } } | null;

/** Only the service's own word counts: the 400 or 404 of something on the way must not pass for a refusal or a conflict. */
async function answerOf(httpStatus: number | undefined, text: string): Promise<unknown> {
  let answer: Told | readonly Told[] = null;
  try {
    answer = JSON.parse(text);
  } catch {}
  // A stream is a list, whose last item may be its error.
  const error = [answer].flat().at(-1)?.error;
  if (httpStatus === 200 && answer && !error) return answer;
  if (error?.status && statuses.includes(error.status)) throw statusError(error.status, error.message ?? '');
  throw statusError('UNAVAILABLE', `the answer ${httpStatus} is none of the service`);
}
