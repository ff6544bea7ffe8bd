import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import type { Body } from '../operator/reports/body.ts';
import { type BodyRefusal, readUpload } from '../shared/backends/transports/bodies.ts';
import { failureOf, textOf } from '../shared/core/errors.ts';
import { lazy } from '../shared/core/lazy.ts';
import type { Log } from '../shared/core/ports.ts';
import { acted, isAllowed, noted } from './acting.ts';
import { createAnswers } from './answers.ts';
import { assets } from './assets.ts';
import { type Caller, checkedCaller, mayAct, refusalOf } from './guard.ts';
import { pageReply, type Reply } from './page.ts';
import { openPageReports } from './reads/page-reports.ts';
import { keepResult, resultParameter, takeResult } from './results.ts';
import { decodedFields } from './view/fields.ts';
import type { ActionResult, Connection, Cost, View } from './view/view.ts';

export type HandlerParts = {
  /** Opens the connection. Called for the first page, because Google's clients are slow to load. */
  readonly open: () => Promise<Connection>;
  readonly log: Log;
  /** Returns the user and permissions for a request. If the function throws, access is denied. */
  readonly access: (request: IncomingMessage) => Caller | Promise<Caller>;
  /** The allowed host names, in addition to loopback names. */
  readonly hosts?: readonly string[] | undefined;
  /** Set to `false` to hide bodies, attributes, results and error details. Defaults to `true`. */
  readonly payloads?: boolean | undefined;
  /** Removes sensitive data before a message or result is shown. */
  readonly redact?: ((body: Body) => Body) | undefined;
};

const textReply = (status: number, text: string, headers = {}): Reply => ({
  status,
  body: `${text}\n`,
  headers,
});

/**
 * Serves the console's pages under any mount path. Each page is one path segment below the mount
 * path.
 */
export function createHandler({
  open,
  log,
  access,
  hosts = [],
  payloads = true,
  redact = (body) => body,
}: HandlerParts): RequestListener {
  const names = hosts.map((host) => host.toLowerCase());
  const connected = lazy(async () => {
    const connection = await open();
    const { system, place } = connection;
    const answers = createAnswers(
      () => openPageReports(connection),
      system.clock,
      place.kind === 'emulator',
    );
    return { connection, answers };
  });

  const callerOf = async (request: IncomingMessage): Promise<Caller> => {
    try {
      return checkedCaller(await access(request));
    } catch (error) {
      log.warn({ reason: textOf(error) }, 'console: the access function failed');
      return { access: 'none' };
    }
  };

  const viewOf = async (
    caller: Caller,
    mount: string,
  ): Promise<{ readonly view: View; readonly cost: Cost }> => {
    const { connection, answers } = await connected();
    const cost = { documents: 0, lacksIndex: false };
    const view: View = {
      ...connection,
      mount,
      read: answers.reader(({ reads, lacksIndex }) => {
        cost.documents += reads;
        cost.lacksIndex ||= lacksIndex;
      }),
      showsPayloads: payloads,
      async readBody(name) {
        if (!payloads) throw new Error('This console shows no payloads.');
        const body = await connection.operator.body(name);
        return body && redact(body);
      },
      redactError({ message, stack }) {
        const shown = redact({ kind: 'result', value: { message, stack } });
        const text = (name: string) =>
          shown?.kind === 'result' ? Object(shown.value)[name] : undefined;
        return { message: text('message'), stack: text('stack') };
      },
      typed: () => undefined,
      may: (action) => mayAct(caller.access, action),
    };
    return { view, cost };
  };

  const run = async (view: View, caller: Caller, form: URLSearchParams): Promise<ActionResult> => {
    const outcome = await acted(view, form);
    if (outcome.kind !== 'question') {
      noted(log, caller, form, outcome);
      (await connected()).answers.forget();
    }
    return outcome;
  };

  const answer = async (
    request: IncomingMessage & { readonly originalUrl?: string },
  ): Promise<Reply> => {
    const { method = 'GET', url = '/', originalUrl = url } = request;
    const [path = '', search = ''] = url.replace(/^\//, '').split(/\?(.*)/s);
    // A health check may use any host name, and needs no login.
    if (path === 'health') return textReply(200, 'Ok');
    if (!['GET', 'HEAD', 'POST'].includes(method))
      return textReply(405, 'Only GET, HEAD and POST are allowed.', { allow: 'GET, HEAD, POST' });
    const sent = method === 'POST' ? await formOf(request) : undefined;
    if (sent && 'status' in sent) return textReply(sent.status, sent.text);
    const form = sent && decodedFields(sent);
    const foreign = refusalOf(request, names);
    const caller: Caller = foreign === undefined ? await callerOf(request) : { access: 'none' };
    if (caller.access === 'none' || (form && !isAllowed(caller, form))) {
      const text =
        foreign ??
        (caller.access === 'none'
          ? 'You have no access to this console.'
          : 'You have no permission for this action.');
      if (form) noted(log, caller, form, { kind: 'refused', text });
      return textReply(403, text);
    }
    if (Object.hasOwn(assets, path))
      return { status: 200, ...assets[path], headers: { 'cache-control': 'no-cache' } };
    // Express strips the mount path from `url`. Relative links need a slash after the mount path,
    // so redirect if the slash is missing.
    const [mounted = ''] = originalUrl.split('?');
    if (path === '' && !mounted.endsWith('/'))
      return {
        status: 308,
        headers: { location: `${mounted.split('/').at(-1)}/${search && `?${search}`}` },
      };

    const mount = mounted.slice(0, mounted.lastIndexOf('/') + 1);
    const { view, cost } = await viewOf(caller, mount);
    const query = new URLSearchParams(search);
    const resultId = query.get(resultParameter);
    query.delete(resultParameter);
    // An action is never answered with a page, so that Back and reload cannot post it again.
    if (form) {
      const outcome = await run(view, caller, form);
      if (outcome.location !== undefined)
        return { status: 303, headers: { location: outcome.location } };
      const { id, cookie } = keepResult(request, caller, form, outcome);
      query.set(resultParameter, id);
      const headers = { location: `?${query}#result` };
      // An emulator is one process, and its forms may hold a message's body.
      return { status: 303, headers, cookie: view.emulator ? undefined : cookie };
    }
    const { posted, cookie } = takeResult(request, caller, resultId);
    const outcome =
      posted?.outcome ??
      (posted && isAllowed(caller, posted.form) ? await run(view, caller, posted.form) : undefined);
    const refused = outcome?.kind === 'refused' ? posted?.form : undefined;
    const typed: View['typed'] = (...actions) =>
      refused && actions.includes(refused.get('action') ?? '')
        ? Object.fromEntries(refused)
        : undefined;
    return {
      ...(await pageReply({ view: { ...view, typed }, path, query, outcome, cost })),
      cookie,
    };
  };

  return (request, response) => {
    answer(request).then(
      (reply) => send(request, response, reply),
      (error: unknown) => {
        log.error(failureOf(error), 'console: a request failed');
        // This page has no script, so the browser itself must try again.
        send(request, response, textReply(503, textOf(error), { refresh: '5' }));
      },
    );
  };
}

const sources = [
  "default-src 'none'",
  ...['script', 'style', 'img', 'connect'].map((kind) => `${kind}-src 'self'`),
];
const everyHeader = {
  'cache-control': 'no-store',
  'content-security-policy': [
    ...sources,
    "form-action 'self'",
    "base-uri 'none'",
    "frame-ancestors 'none'",
  ].join('; '),
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
};

function send(
  { method }: IncomingMessage,
  response: ServerResponse,
  { status, type = 'text/plain', body = '', headers, cookie }: Reply,
): void {
  // Append, because the app around the console may have set cookies of its own.
  if (cookie !== undefined) response.appendHeader('set-cookie', cookie);
  const own = {
    'content-type': `${type}; charset=utf-8`,
    'content-length': Buffer.byteLength(body),
    ...headers,
  };
  response.writeHead(status, { ...everyHeader, ...own }).end(method === 'HEAD' ? undefined : body);
}

/** The size limit of a posted form. The console's own forms are far smaller. */
const maxFormBytes = 64 * 1024;

async function formOf(request: IncomingMessage): Promise<URLSearchParams | BodyRefusal> {
  const { body } = request as { readonly body?: unknown };
  // If the app has already parsed the body, the fields are in `request.body`. Test the stream and
  // not `body`, because Express also sets an empty `body` on a request that was not read.
  if (request.readableEnded) {
    const fields = Object.entries(Object(body)).map(([name, value]) => [name, String(value)]);
    return new URLSearchParams(Object.fromEntries(fields));
  }
  const upload = { chunks: request, length: request.headers['content-length'] };
  const bytes = await readUpload(upload, maxFormBytes);
  return 'status' in bytes ? bytes : new URLSearchParams(bytes.toString());
}
