import { once } from 'node:events';
import { createServer } from 'node:http';
import { listenerOf } from '../console/console.ts';
import type { Access } from '../console/guard.ts';
import { identityProxy } from '../console/identity-proxy.ts';
import { decideDatabase } from '../runtime/config/decide-database.ts';
import { emulatorsIn } from '../runtime/config/emulation.ts';
import { servicesWith, warnOfStoppedEmulator } from '../runtime/local/listening.ts';
import { textOf } from '../shared/core/errors.ts';
import type { Environment } from '../shared/core/options.ts';
import { system } from '../shared/core/time.ts';
import { databaseFlagsOf } from './command-line/database-flags.ts';
import { UsageError } from './command-line/failure.ts';
import type { Context, Invocation } from './command-line/invocation.ts';
import { stderrLog } from './command-line/log.ts';
import { whereIn } from './command-line/place.ts';

type Values = Invocation<'console'>['flags'];

/**
 * Serves the console until SIGTERM or SIGINT. Google's clients are loaded when the first page is
 * requested.
 */
export async function runConsole(
  { flags, dialog }: Invocation<'console'>,
  { environment, print }: Context,
): Promise<void> {
  const port = /^\d{1,5}$/.test(flags.port) ? Number(flags.port) : Number.NaN;
  if (!(port <= 65_535))
    throw new UsageError(`--port is "${flags.port}"; it must be a number from 0 to 65535`);
  checkReach(flags);
  const databaseFlags = databaseFlagsOf(flags);
  const postgres = decideDatabase(environment, databaseFlags);
  const database = postgres ? 'postgres' : 'firestore';
  const access = accessOf(flags, environment, database);
  const log = stderrLog('info');
  // Google's clients can reject outside any caller. The page reports its own failure, and the next
  // request may succeed.
  process.on('unhandledRejection', (error) =>
    log.warn({ reason: textOf(error) }, 'console: a client failed'),
  );
  const audience = flags['iap-audience'];
  const server = createServer(
    listenerOf({
      environment,
      databaseFlags,
      log,
      hosts: flags['allow-host'],
      payloads: !flags['no-payloads'],
      access: audience === undefined ? () => ({ access }) : identityProxy({ audience, access }),
    }),
  );
  await once(server.listen(port, flags.host), 'listening').catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EADDRINUSE') throw error;
    throw new Error(`port ${port} is in use; --port 0 picks a free port`);
  });
  const { clock } = system;
  void warnOfStoppedEmulator(emulatorsIn(environment), servicesWith(database), { clock, log });
  dialog?.announce(whereIn(environment, postgres));
  const address = server.address();
  const host = flags.host.includes(':') ? `[${flags.host}]` : flags.host;
  const url = `http://${host}:${typeof address === 'object' && address ? address.port : port}/`;
  print(
    flags.json
      ? JSON.stringify({ console: { url, access } })
      : `${url}  ${access === 'act' ? 'with actions' : 'read-only'}`,
  );
  await new Promise<void>((resolve) => {
    for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => resolve());
  });
  server.closeAllConnections();
}

const loopback = ['127.0.0.1', 'localhost', '::1'];

/** Requires `--allow-host` and authentication if `--host` is not loopback. */
function checkReach({ host, 'allow-host': names, 'iap-audience': audience }: Values): void {
  if (loopback.includes(host)) return;
  if (names.length === 0)
    throw new UsageError(
      `--host ${host} allows remote access; set --allow-host to the host name that clients will use`,
    );
  if (!audience)
    throw new UsageError(
      `--host ${host} allows remote access; pass --iap-audience to authenticate users, or mount consoleHandler behind your own login`,
    );
}

/**
 * The access level for the given flags. A real project is read-only unless `--allow-actions` is
 * set. An emulator allows actions by default, because it holds no data of value.
 */
function accessOf(
  { 'read-only': isReadOnly, 'allow-actions': isAllowed }: Values,
  environment: Environment,
  database: string,
): Access & string {
  if (isReadOnly && isAllowed)
    throw new UsageError('--read-only and --allow-actions conflict; pass only one of them');
  const isEmulated = Boolean(
    environment.PUBSUB_EMULATOR_HOST &&
      (database === 'postgres' || environment.FIRESTORE_EMULATOR_HOST),
  );
  return !isReadOnly && (isAllowed || isEmulated) ? 'act' : 'read';
}
