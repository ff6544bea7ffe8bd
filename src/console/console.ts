import type { IncomingMessage, RequestListener } from 'node:http';
import type { Emulator } from '../emulator/server.ts';
import type { DatabaseFlags } from '../runtime/decide-database.ts';
import { lineLog } from '../runtime/log.ts';
import { failureOf, textOf } from '../shared/core/errors.ts';
import { checkedOptions, is, type Shape } from '../shared/core/option-checks.ts';
import type { Environment } from '../shared/core/options.ts';
import type { Log } from '../shared/core/ports.ts';
import type { Database } from '../shared/store/database.ts';
import type { Caller } from './guard.ts';
import type { Body } from './reads/body.ts';

export type ConsoleOptions = {
  /** Where the console looks, in the variables of the deployables; by default those of the process. */
  readonly environment?: Environment | undefined;
  /** An emulator in this process. */
  readonly emulator?: Emulator | undefined;
  /** Who asks, and what they may do. By default everybody may act on an emulator, and read a project. */
  readonly access?: ((request: IncomingMessage) => Caller | Promise<Caller>) | undefined;
  /** Names by which browsers reach the console, such as `admin.example.com`. Those of loopback are allowed. */
  readonly hosts?: readonly string[] | undefined;
  /** `false`: no payload, result or attribute is ever shown. */
  readonly payloads?: boolean | undefined;
  /** What is shown of a message or result after a click, such as a body without its card numbers. */
  readonly redact?: ((body: Body) => Body) | undefined;
  /** Gets a line for each action; standard error by default. */
  readonly log?: Log | undefined;
  /** `postgres(pool)` of `pubsub-toolkit/postgres`. Without it, `DATABASE_URL` decides as it does for the commands. */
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
  database: is.having('postgres(pool) of pubsub-toolkit/postgres', 'openStore'),
};

/**
 * The web console as a part of your own app, behind its login: a listener as Node and Express take it.
 *
 * @throws INVALID_SETTINGS for an unknown option or a wrong value: a mistake would show what the option should hide
 * @example
 * app.use('/admin/ptk', login, consoleHandler({ hosts: ['admin.example.com'] }));
 */
export function consoleHandler(given: ConsoleOptions = {}): RequestListener {
  return listenerOf(checkedOptions('consoleHandler', given, shape));
}

/** For `pubsub-toolkit console`, which also has flags. */
export function listenerOf(options: ConsoleOptions & { readonly databaseFlags?: DatabaseFlags }): RequestListener {
  const {
    environment = process.env,
    emulator,
    database,
    databaseFlags,
    log = lineLog((line) => process.stderr.write(line)),
    ...rules
  } = options;
  const open = async () => (await import('./connection.ts')).openConnection({ environment, emulator, database, databaseFlags, log });
  // An app does not wait at its start for what only the console needs.
  let handler: Promise<RequestListener> | undefined;
  return (request, response) => {
    handler ??= import('./handler.ts').then(({ createHandler }) => createHandler({ ...rules, log, open }));
    handler.then(
      (answer) => answer(request, response),
      (error: unknown) => {
        log.error(failureOf(error), 'console: it could not be loaded');
        response.writeHead(503, { 'content-type': 'text/plain' }).end(`${textOf(error)}\n`);
      },
    );
  };
}
