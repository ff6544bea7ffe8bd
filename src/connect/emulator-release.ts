import { createServer } from 'node:http';
import { textOf } from '../shared/core/errors.ts';
import type { Toolkit } from './connect.ts';
import { releasedQueuesOf, releaseTargetOf } from './queues.ts';
import type { Base } from './toolkit.ts';

const registerTimeoutMs = 10_000;

export type ReleaseServer = { close(): Promise<void> };

/**
 * Releases delayed messages for an emulator, which has no App Engine.
 * @param standby takes only the tasks that no other process takes
 */
export async function serveReleases(base: Base, answer: Toolkit['release'], { standby = false } = {}): Promise<ReleaseServer> {
  const { emulator, emulators, log } = base;
  const target = releaseTargetOf(base);
  const scope = { queues: releasedQueuesOf(base), service: 'url' in target ? '' : (target.service ?? ''), standby };
  const server = createServer((request, response) => {
    answer(request, response).catch((error: unknown) => {
      log.warn({ reason: textOf(error) }, 'not released');
      response.writeHead(500).end();
    });
  });
  await new Promise<void>((resolve, reject) => server.once('error', reject).listen(0, '127.0.0.1', resolve));
  if (standby) server.unref();
  const address = server.address();
  const url = `http://127.0.0.1:${typeof address === 'object' && address ? address.port : 0}`;
  const tell = async (method: 'PUT' | 'DELETE'): Promise<void> => {
    if (emulator) return method === 'PUT' ? emulator.tasks.serveAppEngine(url, scope) : emulator.tasks.leaveAppEngine(url);
    const body = JSON.stringify({ url, ...scope });
    const response = await fetch(`http://${emulators.tasks}/app-engine`, { method, body, signal: AbortSignal.timeout(registerTimeoutMs) });
    if (!response.ok) throw new Error(`it answered ${response.status}`);
  };
  await tell('PUT').catch((error: unknown) =>
    // A process on standby may never meet a delayed message.
    log[standby ? 'debug' : 'warn'](
      { reason: textOf(error) },
      'the emulator of Cloud Tasks was not told who releases delayed messages; start it with the URL of an app that does',
    ),
  );
  return {
    async close() {
      await tell('DELETE').catch(() => {});
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}
