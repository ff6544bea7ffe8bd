import { existsSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { withoutSecret } from '../src/runtime/config/settings.ts';
import type { Runtime } from '../src/runtime/runtime.ts';
import type { LoadedSink } from '../src/runtime/sink-services.ts';
import { anySignal, type Context, type Handler } from '../src/shared/core/delivery.ts';
import { invalid, ToolkitError, textOf } from '../src/shared/core/errors.ts';
import { forwarded } from '../src/shared/core/forwarded-messages.ts';
import { dedupKeyOf, hash } from '../src/shared/core/message.ts';
import { topicName } from '../src/shared/core/names.ts';
import type { Publisher } from '../src/shared/core/ports.ts';
import type { Reconcile } from '../src/shared/dedup/run.ts';
import { envelopeOf } from '../src/shared/transports/push.ts';

const sinkTimeoutMs = 60_000;

/** Loads the sink configured by the function's environment variables. @throws INVALID_SETTINGS */
export async function loadSink(
  { config, publisher }: Pick<Runtime, 'config' | 'publisher'>,
  folder: string,
): Promise<LoadedSink> {
  const { SINK, SINK_IDEMPOTENCY_KEY, DEDUP_MODE } = config.settings;
  if (DEDUP_MODE === 'inbox' && !SINK.startsWith('module:'))
    throw invalid(
      `SINK is "${withoutSecret(SINK)}"; DEDUP_MODE=inbox needs a module, whose writes join the transaction`,
    );
  const handle = await createSink(SINK, publisher, folder, SINK_IDEMPOTENCY_KEY);
  return {
    handle,
    reconcile:
      DEDUP_MODE === 'inbox' || DEDUP_MODE === 'off'
        ? undefined
        : await sinkReconcile(SINK, folder),
  };
}

/**
 * Creates the handler that `SINK` names.
 * @param folder the deployable's folder, against which module paths are resolved
 * @param keyForm the setting `SINK_IDEMPOTENCY_KEY`
 * @throws INVALID_SETTINGS
 */
export async function createSink<C extends Context>(
  sink: string,
  publisher: Publisher,
  folder: string,
  keyForm = 'plain',
): Promise<Handler<C>> {
  const [, scheme = '', target = ''] = /^([a-z]+):(.+)$/s.exec(sink) ?? [];
  if (scheme === 'topic' && topicName.test(target)) return topicSink(publisher, target);
  if (scheme === 'https' || scheme === 'http') return httpSink(sink, keyForm === 'quoted');
  if (scheme === 'module') return moduleSink(target, folder);
  throw invalid(
    `SINK is "${withoutSecret(sink)}"; it must be topic:NAME, https://… or module:./path.js`,
  );
}

function topicSink(publisher: Publisher, topic: string): Handler {
  return async (message, context) => {
    await publisher.publish(topic, [
      forwarded(message, context.idempotencyKey ?? dedupKeyOf(message)),
    ]);
  };
}

const loopback = new Set(['localhost', '127.0.0.1', '[::1]']);

/**
 * The longest idempotency key that services commonly accept, including `pubsub-toolkit/express`.
 */
const maxKeyLength = 255;

/**
 * Percent-encoding leaves nothing that an RFC 8941 string must escape, so the quoted form is a
 * valid string and both forms carry the same key.
 */
function idempotencyHeader(key: string, isQuoted: boolean): string {
  const encoded = encodeURIComponent(key);
  const value = encoded.length > maxKeyLength ? `sha256:${hash(key)}` : encoded;
  return isQuoted ? `"${value}"` : value;
}

/**
 * 4xx statuses that concern the caller, the address or the timing, not the message. 409 means that
 * the first attempt with this idempotency key is still running, or that the resource is temporarily
 * in use.
 */
const retryableStatuses: readonly number[] = [401, 403, 404, 408, 409, 421, 423, 425, 429];

/**
 * Posts the original push envelope. A 2xx means processed. A 4xx that concerns the message and has
 * no `Retry-After` rejects the message permanently. Any other response is retried.
 */
function httpSink(sink: string, isQuoted: boolean): Handler {
  const url = URL.canParse(sink) ? new URL(sink) : undefined;
  if (!url || url.username || url.password)
    throw invalid(
      `SINK is "${withoutSecret(sink)}"; it must be a valid URL without user name and password`,
    );
  if (url.protocol === 'http:' && !loopback.has(url.hostname))
    throw invalid(`SINK is "${withoutSecret(sink)}"; http:// is allowed for loopback only`);
  return async (message, context) => {
    const signal = anySignal(context.signal, AbortSignal.timeout(sinkTimeoutMs));
    const headers = {
      'content-type': 'application/json',
      'idempotency-key': idempotencyHeader(context.idempotencyKey ?? dedupKeyOf(message), isQuoted),
    };
    const response = await fetch(url, {
      method: 'POST',
      headers,
      body: JSON.stringify(envelopeOf(message)),
      signal,
      redirect: 'manual',
    }).catch((error: unknown) => {
      throw new ToolkitError(
        'SERVICE_UNAVAILABLE',
        `the sink ${url.origin} gave no answer: ${textOf(error)}`,
        error,
      );
    });
    await response.body?.cancel();
    if (response.ok) return;
    const { status, headers: responseHeaders } = response;
    const isRefused =
      status >= 400 &&
      status < 500 &&
      !retryableStatuses.includes(status) &&
      !responseHeaders.has('retry-after');
    throw new ToolkitError(
      isRefused ? 'REFUSED' : 'SERVICE_UNAVAILABLE',
      `the sink ${url.origin} answered ${status}`,
    );
  };
}

async function moduleSink<C extends Context>(path: string, folder: string): Promise<Handler<C>> {
  const { default: handler } = await loadModule(path, folder);
  if (typeof handler !== 'function')
    throw invalid(`SINK names the module ${path}, whose default export is not a handler function`);
  return handler as Handler<C>;
}

/**
 * The `reconcile` export of a module sink, if there is one.
 * @throws INVALID_SETTINGS
 */
export async function sinkReconcile(sink: string, folder: string): Promise<Reconcile | undefined> {
  const path = /^module:(.+)$/s.exec(sink)?.[1];
  if (path === undefined) return undefined;
  const { reconcile } = await loadModule(path, folder);
  if (reconcile !== undefined && typeof reconcile !== 'function')
    throw invalid(`SINK names the module ${path}, whose export reconcile is not a function`);
  return reconcile as Reconcile | undefined;
}

async function loadModule(
  path: string,
  folder: string,
): Promise<{ readonly default?: unknown; readonly reconcile?: unknown }> {
  const file = resolve(folder, path);
  if (!existsSync(file) || !statSync(file).isFile())
    throw invalid(`SINK names the module ${path}, which is not in the deployable's folder`);
  const module = await import(pathToFileURL(file).href);
  // A module that TypeScript compiled to CommonJS has its exports as properties of the default
  // export.
  return Object(module.default).__esModule ? module.default : module;
}
