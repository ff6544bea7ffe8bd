import { logFailure } from '../../shared/core/log-failure.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { HttpHandler } from '../context/http.ts';
import { serveOnLoopback } from '../context/loopback-server.ts';
import type { ReleaseScope } from '../context/ports.ts';

const registerTimeoutMs = 10_000;
/** An emulator in another process forgets its release servers when it restarts. */
const renewEveryMs = 2_000;

export type ReleaseServer = { close(): Promise<void> };

/**
 * Releases delayed messages for an emulator, which has no App Engine. A server on standby takes
 * only retries, and the tasks that no other server takes.
 */
export async function serveReleases(
  {
    config,
    emulator,
    log,
    restore,
  }: Pick<RuntimeContext, 'config' | 'emulator' | 'log' | 'restore'>,
  listener: HttpHandler,
  scope: ReleaseScope,
): Promise<ReleaseServer> {
  const { url, close } = await serveOnLoopback(listener, scope.standby);
  const register = async (method: 'PUT' | 'DELETE', renew = false): Promise<void> => {
    if (emulator)
      return method === 'PUT'
        ? emulator.tasks.serveAppEngine(url, scope)
        : emulator.tasks.leaveAppEngine(url);
    const request = {
      method,
      body: JSON.stringify({ url, ...scope, renew }),
      signal: AbortSignal.timeout(registerTimeoutMs),
    };
    const response = await fetch(`http://${config.emulators.tasks}/app-engine`, request);
    const answer = await response.text();
    if (!response.ok)
      throw new Error(`it responded with ${response.status}: ${answer.slice(0, 300).trim()}`);
    if (renew && JSON.parse(answer).isNew === true) await restore();
  };
  await register('PUT').catch(
    // A process on standby may never receive a delayed message.
    logFailure(
      log,
      scope.standby ? 'debug' : 'warn',
      'could not register a release service with the Cloud Tasks emulator; start the emulator with the URL of an app that releases delayed messages',
    ),
  );
  let renewing: Promise<unknown> | undefined;
  const renew = () => {
    renewing ??= register('PUT', true)
      .catch(logFailure(log, 'debug', 'could not renew the registration with the emulator'))
      .finally(() => (renewing = undefined));
  };
  const renewal = emulator ? undefined : setInterval(renew, renewEveryMs).unref();
  return {
    async close() {
      clearInterval(renewal);
      await renewing;
      await register('DELETE').catch(() => {});
      await close();
    },
  };
}
