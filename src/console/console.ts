import type { IncomingMessage, RequestListener } from 'node:http';
import type { Emulator } from '../emulator/server.ts';
import type { Body } from '../operator/reports/body.ts';
import type { DatabaseFlags } from '../runtime/config/decide-database.ts';
import { lineLog } from '../runtime/context/log.ts';
import type { Database } from '../shared/backends/store/database.ts';
import { failureOf, textOf } from '../shared/core/errors.ts';
import { guardedLog } from '../shared/core/observers.ts';
import { checkedOptions, is, type Shape } from '../shared/core/option-checks.ts';
import type { Environment } from '../shared/core/options.ts';
import type { Log } from '../shared/core/ports.ts';
import type { Caller } from './guard.ts';

export type ConsoleOptions = {
  /** The environment variables that select the project and database. Defaults to `process.env`. */
  readonly environment?: Environment | undefined;
  /** An emulator in this process. */
  readonly emulator?: Emulator | undefined;
  /**
   * Returns the user and permissions for a request. By default, everyone has `act` on an emulator
   * and `read` on Google Cloud.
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
 * Returns the web console as a request listener for `node:http` or Express. Mount it behind your
 * app's login.
 *
 * @throws INVALID_SETTINGS for an unknown option or an invalid value, so that a typo cannot expose
 * hidden data
 * @example
 * app.use('/admin/ptk', login, consoleHandler({ hosts: ['admin.example.com'] }));
 */
export function consoleHandler(given: ConsoleOptions = {}): RequestListener {
  return listenerOf(checkedOptions('consoleHandler', given, shape));
}

/** Like `consoleHandler`, but also takes the database flags of `pubsub-toolkit console`. */
export function listenerOf(
  options: ConsoleOptions & { readonly databaseFlags?: DatabaseFlags },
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
