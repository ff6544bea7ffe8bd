import { createPublicKey, type webcrypto } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import http from 'node:http';
import http2, {
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import type { AddressInfo, Server, Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import tls from 'node:tls';
import { status } from '../../../../src/emulator/core/grpc.ts';
import type { Grant } from '../../../../src/emulator/iam/grants.ts';
import type { Emulator } from '../../../../src/emulator/server.ts';
import type { Job } from '../../../../src/shared/backends/google/admin.ts';
import { makeCertificate } from './certificate.ts';
import { createGrpcForwarder, forwardRest } from './forward.ts';
import { metadataOf } from './metadata.ts';
import { schedulerAnswerOf } from './scheduler.ts';
import { createTokens } from './tokens.ts';

export type FrontOptions = {
  /** The project id that the fake metadata servers report. */
  readonly projectId: string;
  /**
   * The token lifetime that the fake metadata servers report; an hour by default. A token really
   * expires only when the test calls `expireTokens`.
   */
  readonly tokenSeconds?: number;
  /** The jobs of Cloud Scheduler, which the emulator lacks. */
  readonly jobs?: () => readonly Job[];
};

/** A call that the TLS proxy in front of the emulator has received. */
export type FrontCall = {
  /** The caller's service account, or `undefined` if the call had no valid token. */
  readonly account: string | undefined;
  readonly host: string;
  readonly path: string;
  readonly protocol: 'grpc' | 'rest';
  /**
   * Why the proxy itself refused the call, if it did. IAM denials are listed by the emulator
   * instead.
   */
  readonly refusal: string | undefined;
};

export type CloudFront = {
  /**
   * Starts a fake metadata server for a service account of the emulator.
   * @returns the environment for a Node process that runs as this account. It contains no emulator
   *   variable, so Google's clients behave as in production.
   */
  account(email: string, grants?: readonly Grant[]): Promise<Readonly<Record<string, string>>>;
  readonly calls: readonly FrontCall[];
  /**
   * Expires the access tokens that have been used. Google's clients refresh a token a few minutes
   * before its reported expiry, so they replace it in time only if `tokenSeconds` is shorter than
   * that.
   */
  expireTokens(): void;
  /**
   * Sends GOAWAY on each gRPC connection; open calls go on.
   * @returns how many connections there were
   */
  goAway(): number;
  /** Stops the proxy, and leaves the emulator running. */
  close(): Promise<void>;
};

const hostVariables: Readonly<Record<string, string>> = {
  'pubsub.googleapis.com': 'PUBSUB_EMULATOR_HOST',
  'firestore.googleapis.com': 'FIRESTORE_EMULATOR_HOST',
  'cloudtasks.googleapis.com': 'CLOUD_TASKS_EMULATOR_HOST',
  // The emulator's Pub/Sub port also answers permission tests for service accounts.
  'iam.googleapis.com': 'PUBSUB_EMULATOR_HOST',
};

const refusals = {
  token: {
    code: status.UNAUTHENTICATED,
    httpStatus: 401,
    message: 'the request has no valid access token',
  },
  host: {
    code: status.UNIMPLEMENTED,
    httpStatus: 501,
    message: 'the front does not serve this host',
  },
  routing: {
    code: status.INVALID_ARGUMENT,
    httpStatus: 400,
    message: 'the request has no routing header',
  },
} as const;
type Refusal = (typeof refusals)[keyof typeof refusals];

const ignore = () => {};

/**
 * Starts a TLS proxy on loopback that stands in for Google's API hosts. It checks tokens and
 * routing headers, and forwards each call to the emulator's ports for the token's service account,
 * so that the emulator enforces IAM.
 */
export async function startCloudFront(
  emulator: Emulator,
  { projectId, tokenSeconds = 3_599, jobs = () => [] }: FrontOptions,
): Promise<CloudFront> {
  const folder = await mkdtemp(join(tmpdir(), 'ptk-front-'));
  const { file, ...credentials } = await makeCertificate(folder);
  const tokens = createTokens(tokenSeconds);
  const forwarder = createGrpcForwarder();
  const calls: FrontCall[] = [];
  const grantsOf = new Map<string | undefined, readonly Grant[] | undefined>();
  const servers: Server[] = [];
  const sockets = new Set<Socket>();
  const sessions = new Set<ServerHttp2Session>();

  const listen = async (server: Server) => {
    servers.push(
      server.on('connection', (socket) =>
        sockets.add(socket.once('close', () => sockets.delete(socket))),
      ),
    );
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return (server.address() as AddressInfo).port;
  };
  /**
   * Checks a call's token and headers. Returns the emulator address to forward it to, or the reason
   * for refusing it.
   */
  const admit = (
    protocol: FrontCall['protocol'],
    authority = '',
    path = '',
    headers: IncomingHttpHeaders,
  ): string | Refusal => {
    const host = authority.replace(/:443$/, '');
    const account = tokens.accountOf(headers.authorization);
    const isRouted =
      host !== 'firestore.googleapis.com' ||
      headers['x-goog-request-params'] ||
      headers['google-cloud-resource-prefix'];
    const outcome = !account
      ? refusals.token
      : !isRouted
        ? refusals.routing
        : (account.env[hostVariables[host] ?? ''] ?? refusals.host);
    calls.push({
      account: account?.email,
      host,
      path,
      protocol,
      refusal: typeof outcome === 'string' ? undefined : outcome.message,
    });
    return outcome;
  };

  const grpc = http2.createServer();
  grpc.on('session', (session) =>
    sessions.add(session.on('error', ignore).once('close', () => sessions.delete(session))),
  );
  grpc.on('stream', (stream: ServerHttp2Stream, headers) => {
    stream.on('error', ignore);
    if (stream.closed || stream.destroyed) return;
    const outcome = admit('grpc', headers[':authority'], headers[':path'], headers);
    if (typeof outcome === 'string') return forwarder.forward(stream, headers, outcome);
    const ending = {
      'content-type': 'application/grpc',
      'grpc-status': outcome.code,
      'grpc-message': encodeURI(outcome.message),
    };
    stream.resume().respond(ending, { endStream: true });
  });
  const rest = http.createServer({ keepAliveTimeout: 0 }, async (request, response) => {
    const answer = (code: number, body: unknown) =>
      response.writeHead(code, { 'content-type': 'application/json' }).end(JSON.stringify(body));
    const { headers, url } = request;
    if (url === '/oauth2/v3/certs') return answer(200, await emulator.identity.jwks());
    if (url === '/oauth2/v1/certs') return answer(200, asPem(await emulator.identity.jwks()));
    const [, impersonated] =
      /^\/v1\/projects\/-\/serviceAccounts\/(.+):generateAccessToken$/.exec(url ?? '') ?? [];
    if (impersonated) {
      const allows = ({ role, on }: Grant) =>
        role === 'roles/iam.serviceAccountTokenCreator' && on?.endsWith(`/${impersonated}`);
      if (!grantsOf.get(tokens.accountOf(headers.authorization)?.email)?.some(allows))
        return answer(403, {
          error: {
            code: 403,
            message: 'iam.serviceAccounts.getAccessToken is denied',
            status: 'PERMISSION_DENIED',
          },
        });
      const accessToken = tokens.issue(await emulator.account(impersonated)).access_token;
      return answer(200, {
        accessToken,
        expireTime: new Date(emulator.time.nowMs() + tokenSeconds * 1_000).toISOString(),
      });
    }
    if (headers.host === 'cloudscheduler.googleapis.com')
      return answer(
        ...schedulerAnswerOf(
          url ?? '',
          grantsOf.get(tokens.accountOf(headers.authorization)?.email),
          jobs(),
        ),
      );
    const outcome = admit('rest', headers.host, url, headers);
    if (typeof outcome === 'string') return forwardRest(request, response, outcome);
    const { code, httpStatus, message } = outcome;
    return answer(httpStatus, { error: { code: httpStatus, message, status: status[code] } });
  });
  const port = await listen(
    tls.createServer(
      { ...credentials, ALPNProtocols: ['h2', 'http/1.1'], noDelay: true },
      (socket) => {
        (socket.alpnProtocol === 'h2' ? grpc : rest).emit('connection', socket.on('error', ignore));
      },
    ),
  );

  return {
    async account(email, grants) {
      if (grants) grantsOf.set(email, grants);
      const metadata = metadataOf({
        projectId,
        account: await emulator.account(email, grants),
        tokens,
        identity: emulator.identity,
      });
      return {
        GCE_METADATA_HOST: `127.0.0.1:${await listen(http.createServer({ keepAliveTimeout: 0 }, metadata))}`,
        CLOUD_FRONT_PORT: String(port),
        NODE_EXTRA_CA_CERTS: file,
        NODE_OPTIONS: `--import=${new URL('loopback.ts', import.meta.url)}`,
        // Google's auth library would prefer the developer's own gcloud credentials.
        HOME: folder,
      };
    },
    calls,
    expireTokens: tokens.expireUsed,
    goAway() {
      for (const session of sessions) session.close();
      return sessions.size;
    },
    async close() {
      const closed = servers.map((server) => new Promise((resolve) => server.close(resolve)));
      for (const socket of sockets) socket.destroy();
      forwarder.close();
      await Promise.all([...closed, rm(folder, { recursive: true, force: true })]);
    },
  };
}

const asPem = ({ keys }: { readonly keys: readonly object[] }) =>
  Object.fromEntries(
    (keys as readonly (webcrypto.JsonWebKey & { kid: string })[]).map((key) => [
      key.kid,
      createPublicKey({ key, format: 'jwk' }).export({ type: 'spki', format: 'pem' }),
    ]),
  );
