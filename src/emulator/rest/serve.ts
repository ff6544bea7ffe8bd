import { EventEmitter } from 'node:events';
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import grpc from '@grpc/grpc-js';
import protojson from 'protobufjs/ext/protojson.js';
import { parseExactly } from '../../shared/core/schemas/proto-json.ts';
import { detailsAsJson } from '../core/error-info.ts';
import {
  type HandledMethod,
  invalidArgument,
  methodsOf,
  type Registry,
  RpcError,
  status,
  unimplemented,
  wireError,
} from '../core/grpc.ts';
import { readJsonBody } from '../core/json-body.ts';
import type { Identity } from '../core/oidc.ts';
import { requestOf } from './request.ts';
import { findRoute, routesOf } from './routes.ts';

/** An access token needs one of these scopes to publish. */
const scopes = [
  'https://www.googleapis.com/auth/cloud-platform',
  'https://www.googleapis.com/auth/pubsub',
];

/** A signed-in gcloud sends its user's token, also to an overridden endpoint. */
const gcloudAdvice = 'With gcloud, set CLOUDSDK_AUTH_DISABLE_CREDENTIALS=true';

/** The HTTP status of each gRPC code. Other codes map to 500. */
const httpStatus: Readonly<Record<number, number>> = {
  [status.INVALID_ARGUMENT]: 400,
  [status.FAILED_PRECONDITION]: 400,
  [status.OUT_OF_RANGE]: 400,
  [status.UNAUTHENTICATED]: 401,
  [status.PERMISSION_DENIED]: 403,
  [status.NOT_FOUND]: 404,
  [status.ALREADY_EXISTS]: 409,
  [status.ABORTED]: 409,
  [status.RESOURCE_EXHAUSTED]: 429,
  [status.CANCELLED]: 499,
  [status.UNIMPLEMENTED]: 501,
  [status.UNAVAILABLE]: 503,
  [status.DEADLINE_EXCEEDED]: 504,
};

/**
 * Translates each REST request to the matching gRPC method, so that both protocols have the same
 * validation, faults and responses.
 */
export function serveRest(
  register: (server: Registry) => void,
  identity: Identity,
): RequestListener {
  const routes = methodsOf(register).flatMap((method) =>
    routesOf(method.proto).map((route) => ({ ...route, method })),
  );

  const answer = async (request: IncomingMessage, response: ServerResponse): Promise<unknown> => {
    const { url = '', headers } = request;
    const [path = ''] = url.split('?');
    // Java's HTTP client cannot send PATCH, so it uses this header.
    const override = request.method === 'POST' ? headers['x-http-method-override'] : undefined;
    const { route, named } = findRoute(routes, String(override ?? request.method), path);
    const { method } = route;
    const { proto, requestType, responseType } = method;
    if (method.requestStream)
      throw unimplemented(
        `${proto.name} over REST; it takes a stream of requests, which needs gRPC`,
      );
    if (proto.name === 'Publish') checkAccess(headers.authorization, identity);
    const body = await readJsonBody(request, parseBody).catch((error: Error) =>
      Promise.reject(invalidArgument(error.message)),
    );
    if (body !== undefined) checkType(headers['content-type']);
    const asked = requestOf(requestType, route, {
      body: body === undefined ? {} : body,
      named,
      query: new URLSearchParams(url.slice(path.length)),
    });
    // Encode and decode the request and the responses, so that they are exactly as over gRPC.
    const answers = await callHandler(
      method,
      method.requestDeserialize(Buffer.from(requestType.encode(asked).finish())),
      response,
    );
    const json = answers.map((one) =>
      protojson.toJson(responseType, responseType.decode(method.responseSerialize(one))),
    );
    return method.responseStream ? json : json[0];
  };

  return (request, response) => {
    const send = (code: number, body: unknown) =>
      response
        .writeHead(code, { 'content-type': 'application/json' })
        .end(JSON.stringify(body, signed));
    answer(request, response).then(
      (json) => send(200, json),
      (error: unknown) => {
        const { code = status.INTERNAL, details, metadata } = wireError('REST', error);
        const isTokenRefused = code === status.UNAUTHENTICATED && request.headers.authorization;
        const message = isTokenRefused ? `${details}. ${gcloudAdvice}` : details;
        const answered = httpStatus[code] ?? 500;
        send(answered, {
          error: {
            code: answered,
            message,
            status: status[code],
            details: detailsAsJson(metadata),
          },
        });
      },
    );
  };
}

/** `JSON.stringify` drops the sign of a zero. */
const signed = (_: string, value: unknown): unknown => (Object.is(value, -0) ? '-0' : value);

/** Parses a JSON body. Google's Node clients send an empty string for an empty message. */
function parseBody(bytes: Buffer): unknown {
  const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  return text === '' || text === '""' ? undefined : parseExactly(text);
}

/**
 * Calls a handler with a minimal stand-in for a gRPC call. A client disconnect cancels the call, so
 * that a waiting pull does not lease a message that nobody receives.
 */
function callHandler(
  { handle }: HandledMethod,
  request: object,
  response: ServerResponse,
): Promise<readonly object[]> {
  return new Promise((resolve, reject) => {
    const answers: object[] = [];
    const refuse = ({
      code = status.INTERNAL,
      details = '',
      metadata,
    }: Partial<grpc.StatusObject>) => reject(new RpcError(code, details, metadata));
    const call = Object.assign(new EventEmitter(), {
      request,
      authorization: response.req.headers.authorization,
      metadata: new grpc.Metadata(),
      getDeadline: () => Number.POSITIVE_INFINITY,
      sendMetadata() {},
      write: (one: object) => answers.push(one),
      end: () => resolve(answers),
    });
    call.on('error', refuse);
    response.once('close', () => call.emit('cancelled'));
    handle(call, (error, one) => (error ? refuse(error) : resolve([one])));
  });
}

/**
 * Credentials are optional, as in Google's emulator, but a token that is sent must be of a kind
 * that production accepts. Otherwise a task with a wrong token would fail only in production, when
 * the task is due.
 */
function checkAccess(authorization: string | undefined, identity: Identity): void {
  // Firebase's tools send the token `owner` to every emulator.
  if (authorization === undefined || authorization === 'Bearer owner') return;
  const access = identity.accessOf(/^Bearer (.+)$/i.exec(authorization)?.[1] ?? '');
  if (!access)
    throw new RpcError(
      status.UNAUTHENTICATED,
      'the Authorization header needs an unexpired access token from this emulator; OIDC tokens are not accepted',
    );
  if (!access.scope.split(' ').some((scope) => scopes.includes(scope)))
    throw new RpcError(
      status.PERMISSION_DENIED,
      `the access token has the scope "${access.scope}"; it needs ${scopes.join(' or ')}`,
    );
}

/**
 * Accepts JSON or no Content-Type, which is a task's default. Like Google's emulator, rejects any
 * other type (`docs/internals/facts.md` A.11).
 */
function checkType(contentType: string | undefined): void {
  if (contentType !== undefined && !/^application\/json *(;|$)/i.test(contentType))
    throw invalidArgument(
      `the Content-Type is "${contentType}"; it must be application/json or absent`,
    );
}
