import type { IncomingMessage, RequestListener } from 'node:http';
import { readJsonBody } from './core/json-body.ts';
import { isManual } from './core/time.ts';
import type { Emulator } from './emulator.ts';
import type { Accounts } from './iam/accounts.ts';
import { savedJson } from './saved-json.ts';

type Answer = {
  readonly status: number;
  readonly body: unknown;
  readonly after?: () => Promise<unknown>;
};
/**
 * What the HTTP control API acts on. `accounts` throws unless the emulator enforces IAM (`strict`).
 */
type Controlled = { readonly emulator: Emulator; readonly accounts: () => Accounts };
type Asked = Controlled & { readonly body: () => Promise<unknown> };

/**
 * The HTTP control API for tests in any language, served on all three ports. A string body is sent
 * as plain text, and any other body as JSON.
 */
const routes: Record<string, (asked: Asked) => Answer | Promise<Answer>> = {
  'GET /': () => ok('Ok\n'),
  'GET /ready': () => ok('ready\n'),
  'GET /healthz': () => ok('ready\n'),
  'POST /shutdown': ({ emulator }) => ({ ...ok('Shutting down\n'), after: emulator.close }),
  'POST /reset': async ({ emulator }) => {
    await emulator.reset();
    return ok({ reset: true });
  },
  'GET /faults': ({ emulator: { faults } }) => ok({ seed: faults.seed, counts: faults.counts() }),
  'PUT /faults': async ({ emulator: { faults }, body }) => {
    const rules = await body();
    faults.replace(rules as Parameters<typeof faults.replace>[0]);
    return ok({ seed: faults.seed, rules: (rules as unknown[]).length });
  },
  'GET /accounts': async ({ accounts }) => ok({ accounts: await accounts().list() }),
  'PUT /accounts': async ({ accounts, body }) => ok(await accounts().define(await body())),
  'GET /permissions': ({ emulator }) =>
    ok({ used: emulator.permissionsUsed(), denied: emulator.permissionsDenied() }),
  'GET /backlog': ({ emulator: { pubsub } }) => ok({ messages: pubsub.backlog() }),
  'GET /subscriptions': ({ emulator: { pubsub } }) => ok({ subscriptions: pubsub.pulls() }),
  'POST /unfinished': async ({ emulator, body }) => {
    const { project, subscriptions } = ((await body()) ?? {}) as Readonly<Record<string, unknown>>;
    if (typeof project !== 'string') return refused('project must be a project id');
    if (!isNames(subscriptions))
      return refused('subscriptions must be a list of full subscription names');
    // Under manual time, due timers do not run by themselves, so run them first.
    if (isManual(emulator.time)) await emulator.time.settled();
    return ok({ unfinished: emulator.unfinished({ project, subscriptions }) });
  },
  'PUT /app-engine': async ({ emulator: { tasks }, body }) => {
    const given = await body();
    const url = processUrl(given);
    const { queues, service, database, standby = false, renew } = given as Record<string, unknown>;
    if (!(queues === undefined || isNames(queues)))
      return refused('queues must be a list of full queue names');
    if (!(service === undefined || typeof service === 'string'))
      return refused('service must be a string');
    if (!(database === undefined || typeof database === 'string'))
      return refused('database must be a string');
    if (typeof standby !== 'boolean') return refused('standby must be true or false');
    // If a known process only renews its registration, change nothing. Tasks go to the process that
    // registered last, so registering again would take them away from a newer process.
    if (renew === true && tasks.servesAppEngine(url)) return ok({ url });
    tasks.serveAppEngine(url, {
      standby,
      ...(queues && { queues }),
      ...(service !== undefined && { service }),
      database,
    });
    return ok({ url, ...(renew === true && { isNew: true }) });
  },
  'DELETE /app-engine': async ({ emulator: { tasks }, body }) => {
    const url = processUrl(await body());
    tasks.leaveAppEngine(url);
    return ok({ url });
  },
  'GET /oauth2/v3/certs': async ({ emulator: { identity } }) => ok(await identity.jwks()),
  'GET /time': ({ emulator: { time } }) => ok({ now: new Date(time.nowMs()).toISOString() }),
  'POST /time': async ({ emulator: { time }, body }) => {
    const advanceMs = ((await body()) as { advanceMs?: unknown } | null)?.advanceMs;
    if (!isManual(time)) return refused('the emulator uses real time; start it with --time manual');
    if (!(typeof advanceMs === 'number' && advanceMs >= 0))
      return refused(`advanceMs is ${JSON.stringify(advanceMs)}; it must be a number from 0`);
    await time.advance(advanceMs);
    return ok({ now: new Date(time.nowMs()).toISOString() });
  },
};

/** Reads `url` from a request body. @throws Error unless it is an HTTP URL on loopback */
function processUrl(body: unknown): string {
  const { url } = (body ?? {}) as { readonly url?: unknown };
  const { protocol, hostname } = (typeof url === 'string' && URL.parse(url)) || {};
  if (protocol !== 'http:' || !['127.0.0.1', 'localhost', '[::1]'].includes(hostname ?? ''))
    throw new Error(
      `url is ${JSON.stringify(url)}; it must be the URL of a process on this machine, such as http://127.0.0.1:8080`,
    );
  return String(url);
}

const isNames = (value: unknown): value is string[] =>
  Array.isArray(value) && value.every((name) => typeof name === 'string');

const ok = (body: unknown): Answer => ({ status: 200, body });
const refused = (reason: string): Answer => ({ status: 400, body: reason });

export function controlOf(controlled: () => Controlled | undefined): RequestListener {
  return (request, response) => {
    const send = ({ status, body, after }: Answer) => {
      const text = typeof body === 'string';
      response.writeHead(status, { 'content-type': text ? 'text/plain' : 'application/json' });
      response.end(text ? body : JSON.stringify(body), () => void after?.().catch(() => {}));
    };
    answer(controlled(), request).then(send, (error: unknown) =>
      send(refused(error instanceof Error ? error.message : String(error))),
    );
  };
}

async function answer(
  controlled: Controlled | undefined,
  request: IncomingMessage,
): Promise<Answer> {
  if (!controlled) return { status: 503, body: 'the emulator is starting' };
  const [path = '/'] = (request.url ?? '/').split('?');
  const asked = `${request.method === 'HEAD' ? 'GET' : request.method} ${path}`;
  // The route of Google's Firestore emulator that tools use to empty a database between tests.
  const [, database] =
    /^DELETE \/emulator\/v1\/(projects\/[^/]+\/databases\/[^/]+)\/documents$/.exec(asked) ?? [];
  if (database !== undefined) {
    await controlled.emulator.reset(decodeURIComponent(database));
    return ok({});
  }
  const route = routes[asked];
  if (!route)
    return {
      status: 404,
      body: `there is no ${asked}; there are ${Object.keys(routes).join(', ')}`,
    };
  return route({ ...controlled, body: () => readJsonBody(request, savedJson) });
}
