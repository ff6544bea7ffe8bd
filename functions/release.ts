import { httpHandlerOf } from '../src/runtime/context/http.ts';
import { recordReleaseDatabase } from '../src/runtime/delays/release-database.ts';
import { createTaskCalls } from '../src/runtime/delays/task-calls.ts';
import type { Runtime } from '../src/runtime/runtime.ts';
import { oidcVerifier } from '../src/shared/backends/google/oidc.ts';
import { invalid } from '../src/shared/core/errors.ts';
import type { Environment } from '../src/shared/core/options.ts';
import { createLateness } from '../src/shared/delay/status.ts';
import { openDeployable } from './deployable.ts';
import { type HttpFunction, httpFunction } from './http.ts';

/** Publishes delayed messages when their tasks are due, and records their lateness. */
export async function releaseService<Transaction>(runtime: Runtime<Transaction>) {
  const { delays, broker, tasks, system, log, isReady } = runtime;
  // Cloud Tasks is loaded by the warm-up, or by the first recurrence or hop.
  const [{ lateness: store, release }] = await Promise.all([
    delays.services(),
    broker.load(),
    recordReleaseDatabase(runtime),
  ]);
  runtime.registration.delays(release);
  const lateness = createLateness({ store, system, log });
  const warmUp = () => Promise.all([tasks.warmUp(), broker.warmUp()]);
  return {
    ...(await delays.taskCalls({ onPublished: lateness.add })),
    warmUp,
    isReady,
    flush: lateness.close,
  };
}

/**
 * Publishes delayed messages when their tasks call `POST /tasks/release`. Every call needs a token,
 * because App Engine's headers can be forged outside App Engine.
 */
export async function startRelease(environment: Environment): Promise<HttpFunction> {
  const runtime = await openDeployable('release', environment);
  const { settings, delays } = runtime.config;
  const audience = settings.DRAINING_RELEASE_URL || settings.RELEASE_URL;
  if (audience === '')
    throw invalid(
      'RELEASE_URL is not set; the release function needs its own URL to check the tokens of tasks',
    );
  const verify = delays.trustsPlatform
    ? 'platform'
    : oidcVerifier({
        audience,
        account: settings.RELEASE_ACCOUNT,
        certsUrl: delays.certsUrl,
      });
  const { flush, isReady, warmUp: _, ...parts } = await releaseService(runtime);
  process.once('SIGTERM', () => void flush());
  const release = httpHandlerOf(createTaskCalls({ ...parts, verify }), {
    log: parts.log,
    logText: 'not released',
    answerText: 'not released',
  });
  const other = httpFunction({
    push: async () => ({ status: 404, text: 'tasks are taken at /tasks/release' }),
    isReady,
  });
  return (request, response) =>
    (request.path === '/tasks/release' ? release : other)(request, response);
}
