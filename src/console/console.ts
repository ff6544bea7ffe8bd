import type { IncomingMessage, RequestListener } from 'node:http';
import type { Emulator } from '../emulator/server.ts';
import type { Body } from '../operator/reports/body.ts';
import { type DatabaseFlags, explicitPostgresOf } from '../runtime/config/decide-database.ts';
import { emulatorsIn } from '../runtime/config/emulation.ts';
import { readEnvironment } from '../runtime/config/settings.ts';
import { lineLog } from '../runtime/context/log.ts';
import type { Database } from '../shared/backends/store/database.ts';
import { failureOf, invalid, textOf } from '../shared/core/errors.ts';
import { guardedLog } from '../shared/core/observers.ts';
import { checkedOptions, is, type Shape } from '../shared/core/option-checks.ts';
import type { Environment } from '../shared/core/options.ts';
import type { Log } from '../shared/core/ports.ts';
import type { Caller } from './guard.ts';
import type { HandlerParts } from './handler.ts';

export type ConsoleOptions = {
  /** The environment variables that select the project and database. Defaults to `process.env`. */
  readonly environment?: Environment | undefined;
  /** An emulator in this process. */
  readonly emulator?: Emulator | undefined;
  /**
   * Returns the user and permissions for a request. Required, except on an emulator, where everyone
   * has `act` by default. If the function throws, or returns anything else, access is denied.
   */
  readonly access?: ((request: IncomingMessage) => Caller | Promise<Caller>) | undefined;
  /** The allowed host names, such as `admin.example.com`. Loopback names are always allowed. */
  readonly hosts?: readonly string[] | undefined;
  /** Set to `false` to hide bodies, attributes, results and error details. Defaults to `true`. */
  readonly payloads?: boolean | undefined;
  /**
   * Removes sensitive data before a message or result is shown. An error is passed as a result with
   * the value `{ message, stack }`.
   */
  readonly redact?: ((body: Body) => Body) | undefined;
  /** The logger that records each action. Defaults to standard error. */
  readonly log?: Log | undefined;
  /**
   * `postgres(pool)` from `pubsub-toolkit/postgres`. By default, the environment selects the
   * database as it does for the commands.
   */
  readonly database?: Database<unknown> | undefined;
};

const shape: Shape<ConsoleOptions> = {
  environment: is.having('an object of variables, such as process.env'),
  emulator: is.having('the awaited result of startEmulator', 'env'),
  access: is.function,
  hosts: is.listOf(is.string),
  payloads: is.boolean,
  redact: is.function,
  log: is.having('a logger with debug, info, warn and error', 'debug', 'info', 'warn', 'error'),
  database: is.having('postgres(pool) from pubsub-toolkit/postgres', 'openStore'),
};

/**
 * Returns the web console as a request listener for `node:http` or Express.
 *
 * @throws INVALID_SETTINGS if `access` is missing outside an emulator, and for an unknown option or
 * an invalid value, so that a typo cannot expose hidden data
 * @example
 * app.use('/admin/ptk', adminLogin, consoleHandler({ hosts: ['admin.example.com'], access: () => ({ access: 'read' }) }));
 */
export function consoleHandler(given: ConsoleOptions = {}): RequestListener {
  const options = checkedOptions('consoleHandler', given, shape);
  if (!options.access && !isOnEmulator(options))
    throw invalid(
      "consoleHandler needs the option access outside an emulator, because the console shows message bodies. Return { access: 'none' } for everyone but your operators; behind a login that admits only them, pass access: () => ({ access: 'read' })",
    );
  return listenerOf({ ...options, access: options.access ?? (() => ({ access: 'act' })) });
}

/** A Pub/Sub emulator alone is not enough: the console would show Google Cloud's Firestore. */
function isOnEmulator({ emulator, database, environment = process.env }: ConsoleOptions): boolean {
  const variables = readEnvironment({ ...environment, ...emulator?.env });
  const { pubsub, firestore } = emulatorsIn(variables);
  return Boolean(pubsub && (firestore || database || explicitPostgresOf(variables)));
}

/** Like `consoleHandler`, but also takes the database flags of `pubsub-toolkit console`. */
export function listenerOf(
  options: ConsoleOptions &
    Pick<HandlerParts, 'access'> & { readonly databaseFlags?: DatabaseFlags },
): RequestListener {
  const {
    environment = process.env,
    emulator,
    database,
    databaseFlags,
    log: givenLog = lineLog((line) => process.stderr.write(line)),
    ...rules
  } = options;
  const log = guardedLog(givenLog);
  const open = async () =>
    (await import('./connection.ts')).openConnection({
      environment,
      emulator,
      database,
      databaseFlags,
      log,
    });
  // The handler is loaded on the first request, so that the console does not slow an app's start.
  let handler: Promise<RequestListener> | undefined;
  return (request, response) => {
    handler ??= import('./handler.ts').then(({ createHandler }) =>
      createHandler({ ...rules, log, open }),
    );
    handler.then(
      (answer) => answer(request, response),
      (error: unknown) => {
        log.error(failureOf(error), 'console: failed to load');
        response.writeHead(503, { 'content-type': 'text/plain' }).end(`${textOf(error)}\n`);
      },
    );
  };
}
