import type { Agent, OutgoingHttpHeaders } from 'node:http';
import { textOf } from '../../core/errors.ts';
import { tryParseJson } from '../../core/json.ts';
import { grpcNames } from '../../core/names.ts';
import type { Environment } from '../../core/options.ts';
import { jittered, pause, system } from '../../core/time.ts';
import { isLean, loadClient } from '../packages.ts';
import { type AuthHeaderSource, authHeadersOf } from './auth-headers.ts';

export type RestCall = {
  /** Relative to the version, not URL-encoded. */
  readonly path: string;
  /** `v1` by default. */
  readonly version?: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly body?: object;
  /** By default POST for a call with a body, and GET otherwise. */
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /**
   * The statuses to retry, matching those of Google's client for this method. A broken connection
   * counts as UNAVAILABLE, which is the default.
   */
  readonly retryOn?: readonly string[];
  readonly signal?: AbortSignal;
};

/**
 * Calls a Google API with JSON over HTTP.
 * @throws an error with the `code` and message that a gRPC client would give it
 */
export type Rest = <Result>(call: RestCall) => Promise<Result>;

const scopes = {
  firestore: 'https://www.googleapis.com/auth/datastore',
  pubsub: 'https://www.googleapis.com/auth/pubsub',
};

/** Environment variables that change the endpoint or the transport of Google's clients. */
const clientOverrides =
  `CLOUDSDK_API_ENDPOINT_OVERRIDES_PUBSUB GOOGLE_API_USE_CLIENT_CERTIFICATE GOOGLE_API_USE_MTLS_ENDPOINT
  GOOGLE_CLOUD_UNIVERSE_DOMAIN GRPC_DEFAULT_SSL_ROOTS_FILE_PATH grpc_proxy http_proxy https_proxy`.split(
    /\s+/,
  );

/**
 * A REST client for a service or its emulator; undefined if the process is configured for something
 * that only Google's client supports.
 */
export function restOf(service: keyof typeof scopes, environment: Environment): Rest | undefined {
  if (!isLean()) return undefined;
  const emulator = environment[`${service.toUpperCase()}_EMULATOR_HOST`];
  if (emulator)
    return /^[\w.-]+:\d+$/.test(emulator)
      ? restAt(`http://${emulator}`, async () => ({ authorization: 'Bearer owner' }))
      : undefined;
  if (clientOverrides.some((name) => environment[name])) return undefined;
  return restAt(`https://${service}.googleapis.com`, defaultCredentials(scopes[service]));
}

type Credentials = () => Promise<OutgoingHttpHeaders>;

/**
 * Auth headers from Application Default Credentials. Google's library caches and refreshes the
 * token.
 */
export function defaultCredentials(scope: string): Credentials {
  let auth: AuthHeaderSource | undefined;
  return async () => {
    if (!auth) {
      const { GoogleAuth } = await loadClient('auth', () => import('google-auth-library'));
      auth ??= new GoogleAuth({ scopes: [scope] });
    }
    return authHeadersOf(auth);
  };
}

const initialBackoffMs = 100;
/** Closes an idle connection long before a NAT gateway would drop it. */
const idleMs = 60_000;

/**
 * @param timeoutMs for a call including its retries; defaults to the time that the gRPC clients
 * take to replace an unresponsive connection
 */
export function restAt(origin: string, credentials: Credentials, timeoutMs = 15_000): Rest {
  const { clock } = system;
  const { protocol, hostname, port } = new URL(origin);
  const http =
    protocol === 'https:'
      ? process.getBuiltinModule('node:https')
      : process.getBuiltinModule('node:http');
  const agent = new http.Agent({ keepAlive: true, timeout: idleMs });

  const sendOnce = (
    {
      path,
      version = 'v1',
      query,
      body,
      method = body ? 'POST' : 'GET',
      headers,
      signal,
    }: RestCall,
    remainingMs: number,
  ): Promise<unknown> => {
    const { promise, resolve, reject } = Promise.withResolvers();
    const json = body && JSON.stringify(body);
    let request: ReturnType<typeof http.request> | undefined;
    let hasFailed = false;
    const fail = (status: string, reason: string) => {
      if (hasFailed) return;
      hasFailed = true;
      request?.destroy();
      closeIdle(agent);
      reject(statusError(status, reason));
    };
    const onError = (error: unknown) => fail('UNAVAILABLE', textOf(error));
    const cancel = clock.after(remainingMs, () =>
      fail('DEADLINE_EXCEEDED', `${origin} gave no answer within ${timeoutMs} ms`),
    );
    const send = (authHeaders: OutgoingHttpHeaders) => {
      if (hasFailed) return;
      const all = { 'content-type': 'application/json', ...authHeaders, ...headers };
      const search = query ? `?${new URLSearchParams(query)}` : '';
      request = http.request({
        agent,
        hostname,
        port,
        method,
        path: `/${version}/${encodeURI(path)}${search}`,
        headers: all,
      });
      request.on('error', onError).on('response', (response) => {
        const chunks: Buffer[] = [];
        response.on('error', onError).on('data', (chunk: Buffer) => chunks.push(chunk));
        response.on('end', () =>
          resolve(parseResponse(response.statusCode, Buffer.concat(chunks).toString())),
        );
      });
      request.end(json);
    };
    const onAbort = () => fail('CANCELLED', 'the call was aborted');
    if (signal?.aborted) onAbort();
    signal?.addEventListener('abort', onAbort);
    credentials()
      .then(send)
      .catch((error: unknown) => fail('UNKNOWN', textOf(error)));
    return promise.finally(() => {
      cancel();
      signal?.removeEventListener('abort', onAbort);
    });
  };

  return async <Result>(call: RestCall) => {
    const { retryOn = ['UNAVAILABLE'] } = call;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    for (let [remainingMs, backoffMs] = [timeoutMs, initialBackoffMs]; ; backoffMs *= 1.3) {
      try {
        return (await sendOnce(call, remainingMs)) as Result;
      } catch (error) {
        if (
          !retryOn.includes((error as StatusError).status) ||
          clock.monotonicMs() + backoffMs >= deadlineMs
        )
          throw error;
        await pause(clock, jittered(system, backoffMs));
        remainingMs = deadlineMs - clock.monotonicMs();
        // If the process was frozen during the back-off, the caller may already have given up, so
        // do not retry.
        if (remainingMs <= 0) throw error;
      }
    }
  };
}

/** The items in `member` of every page of a list. */
export async function allPages<Item>(
  send: Rest,
  member: string,
  { query, ...call }: RestCall,
): Promise<Item[]> {
  const items: Item[] = [];
  let pageToken = '';
  do {
    const page = await send<Record<string, Item[]> & { nextPageToken?: string }>({
      ...call,
      query: { ...query, ...(pageToken && { pageToken }) },
    });
    items.push(...(page[member] ?? []));
    pageToken = page.nextPageToken ?? '';
  } while (pageToken !== '');
  return items;
}

/**
 * Whatever broke one connection probably broke the idle connections too, and each of them would
 * fail another call.
 */
function closeIdle({ freeSockets }: Agent): void {
  for (const socket of Object.values(freeSockets).flat()) socket?.destroy();
}

type StatusError = Error & { readonly code: number; readonly status: string };

function statusError(status: string, reason: string): StatusError {
  const code = grpcNames.indexOf(status);
  return Object.assign(new Error(`${code} ${status}: ${reason}`), { code, status });
}

type ResponseBody = {
  readonly error?: { readonly status?: string; readonly message?: string };
} | null;

/**
 * Trusts only errors from the service itself: a 400 or 404 from a proxy must not be mistaken for a
 * rejection or a conflict.
 */
async function parseResponse(httpStatus: number | undefined, text: string): Promise<unknown> {
  const body = tryParseJson(text) as ResponseBody | readonly ResponseBody[] | undefined;
  // A streamed response is an array whose last item may be an error.
  const error = [body].flat().at(-1)?.error;
  if (httpStatus === 200 && body && !error) return body;
  if (error?.status && grpcNames.includes(error.status))
    throw statusError(error.status, error.message ?? '');
  throw statusError('UNAVAILABLE', `the HTTP ${httpStatus} response did not come from the service`);
}
