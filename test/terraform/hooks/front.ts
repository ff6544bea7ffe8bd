import { createPublicKey, type webcrypto } from 'node:crypto';
import { createServer, type IncomingMessage, type Server } from 'node:http';
import { OAuth2Client } from 'google-auth-library';
import type { Identity } from '../../../src/emulator/core/oidc.ts';

export type Front = {
  readonly url: string;
  /** Request counts by outcome: `passed`, or the reason for the rejection. */
  readonly counts: ReadonlyMap<string, number>;
  /** The accounts whose requests have passed. */
  readonly callers: ReadonlySet<string>;
  close(): Promise<void>;
};

export type FrontParts = {
  readonly identity: Identity;
  /** Whether a service account has `run.invoker` on this service. */
  readonly mayInvoke: (email: string) => boolean;
  /** Where the service listens. */
  readonly target: () => string;
  /** Whether the service gets tokens without their signatures, as it may on Cloud Run. */
  readonly removesSignatures?: boolean;
};

/**
 * Stands for the audience of tokens from `gcloud auth print-identity-token`, which every Cloud Run
 * service accepts.
 */
export const gcloudAudience = 'gcloud';

const issuers = ['https://accounts.google.com'];
/** Connection-specific headers, which a proxy does not forward. */
const notPassedOn = new Set([
  'connection',
  'keep-alive',
  'transfer-encoding',
  'host',
  'content-length',
]);

/**
 * Simulates Cloud Run's front end for a service that requires authentication. A request is
 * forwarded only if it has a Google ID token for this URL, from an account that may invoke the
 * service.
 */
export async function startFront({
  identity,
  mayInvoke,
  target,
  removesSignatures,
}: FrontParts): Promise<Front> {
  const counts = new Map<string, number>();
  const callers = new Set<string>();
  const verifier = new OAuth2Client();
  let url = '';
  const refusal = async (authorization: string | undefined): Promise<string | undefined> => {
    const token = /^Bearer (.+)$/.exec(authorization ?? '')?.[1];
    if (!token) return 'no token';
    try {
      const ticket = await verifier.verifySignedJwtWithCertsAsync(
        token,
        await certificates(identity),
        [url, gcloudAudience],
        issuers,
      );
      const email = ticket.getPayload()?.email ?? '';
      if (!mayInvoke(email)) return `${email} may not invoke`;
      callers.add(email);
      return undefined;
    } catch (error) {
      return error instanceof Error ? error.message : String(error);
    }
  };
  const server: Server = createServer(async (request, answer) => {
    try {
      const reason = await refusal(request.headers.authorization);
      counts.set(reason ?? 'passed', (counts.get(reason ?? 'passed') ?? 0) + 1);
      if (reason) {
        answer.writeHead(403).end(reason);
        return;
      }
      if (removesSignatures)
        request.headers.authorization = String(request.headers.authorization).replace(
          /[^.]+$/,
          'SIGNATURE_REMOVED_BY_GOOGLE',
        );
      const passed = await fetch(target() + request.url, {
        method: request.method ?? 'POST',
        headers: headersOf(request),
        body: request.method === 'GET' ? null : Uint8Array.from(await bodyOf(request)),
      });
      const retryAfter = passed.headers.get('retry-after');
      if (retryAfter !== null) answer.setHeader('retry-after', retryAfter);
      answer.writeHead(passed.status).end(Buffer.from(await passed.arrayBuffer()));
    } catch {
      answer.writeHead(503).end();
    }
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  if (address === null || typeof address === 'string') throw new Error('the front has no port');
  url = `http://127.0.0.1:${address.port}`;
  return {
    url,
    counts,
    callers,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

async function certificates(identity: Identity): Promise<Record<string, string>> {
  const { keys } = (await identity.jwks()) as {
    readonly keys: readonly (webcrypto.JsonWebKey & { readonly kid: string })[];
  };
  return Object.fromEntries(
    keys.map((key) => [
      key.kid,
      String(createPublicKey({ key, format: 'jwk' }).export({ type: 'spki', format: 'pem' })),
    ]),
  );
}

const headersOf = ({ headers }: IncomingMessage): Record<string, string> =>
  Object.fromEntries(
    Object.entries(headers).flatMap(([name, value]) =>
      typeof value === 'string' && !notPassedOn.has(name) ? [[name, value]] : [],
    ),
  );

async function bodyOf(request: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for await (const chunk of request) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
}
