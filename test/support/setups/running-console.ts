/**
 * Setup for end-to-end console tests. Publishers, consumers, the console and Google's clients are
 * real, and run in this process. Pub/Sub, Firestore and Cloud Tasks are emulated.
 */

import { createServer, type RequestListener } from 'node:http';
import { onTestFinished } from 'vitest';
import { type ConsoleOptions, consoleHandler } from '../../../src/console/console.ts';
import type { Log } from '../../../src/shared/core/ports.ts';
import { databaseOptions } from '../databases/database-under-test.ts';

/** Serves on a free loopback port until the test ends, and resolves to the URL. */
export async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener);
  onTestFinished(() => {
    server.closeAllConnections();
    server.close();
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  return `http://127.0.0.1:${typeof address === 'object' && address ? address.port : 0}/`;
}

/** A logger that collects the console's log lines about actions. */
export function keptActions() {
  const lines: Record<string, unknown>[] = [];
  const keep = (fields: object) => void ('action' in fields && lines.push({ ...fields }));
  const log: Log = { debug: () => {}, info: keep, warn: keep, error: keep };
  return { lines, log };
}

/** The option that makes a console use a project's database. */
export const consoleDatabase = (project: string): ConsoleOptions => ({
  database: databaseOptions(project).database,
});

/** Starts a console for a project on an emulator. */
export async function startConsole(options: ConsoleOptions & { readonly project: string }) {
  const { project, ...own } = options;
  const { lines, log } = keptActions();
  const handler = consoleHandler({
    log,
    ...own,
    ...consoleDatabase(project),
    environment: { GOOGLE_CLOUD_PROJECT: project, ...own.environment },
  });
  const sent: { readonly method: string | undefined; readonly body: string }[] = [];
  const url = await serve((request, response) => {
    const end = response.end.bind(response);
    response.end = ((body?: string) => {
      sent.push({ method: request.method, body: body ?? '' });
      return end(body);
    }) as typeof response.end;
    handler(request, response);
  });
  return { url, lines, sent };
}
