import { createServer } from 'node:http';
import { parseArgs } from 'node:util';
import { consoleHandler } from '../console/console.ts';
import type { Access } from '../console/guard.ts';
import { identityProxy } from '../console/identity-proxy.ts';
import { lineLog } from '../runtime/log.ts';
import { textOf } from '../shared/core/errors.ts';
import type { Environment } from '../shared/core/options.ts';
import { consoleFlags as flags } from './common/definitions.ts';
import { UsageError } from './common/failure.ts';

type Values = ReturnType<typeof parseArgs<{ options: typeof flags }>>['values'];

/** Serves the console until SIGTERM or SIGINT. Its address is printed at once; Google's clients are loaded with the first page. */
export async function runConsole(args: string[], environment: Environment = process.env, print = console.log): Promise<void> {
  const { values } = parseArgs({ args, options: flags });
  const port = /^\d{1,5}$/.test(values.port) ? Number(values.port) : Number.NaN;
  if (!(port <= 65_535)) throw new UsageError(`--port is "${values.port}"; it must be a number from 0 to 65535`);
  checkReach(values);
  const access = accessOf(values, environment);
  const log = lineLog((line) => process.stderr.write(line));
  // Google's clients may throw where nobody can catch it. The page says that it failed, and the next one may work.
  process.on('unhandledRejection', (error) => log.warn({ reason: textOf(error) }, 'console: a client failed'));
  const audience = values['iap-audience'];
  const server = createServer(
    consoleHandler({
      environment,
      log,
      hosts: values['allow-host'],
      payloads: !values['no-payloads'],
      access: audience === undefined ? () => ({ access }) : identityProxy({ audience, access }),
    }),
  );
  await new Promise<void>((resolve, reject) => {
    server.once('error', (error: NodeJS.ErrnoException) =>
      reject(error.code === 'EADDRINUSE' ? new Error(`port ${port} is in use; --port 0 takes any free one`) : error),
    );
    server.listen(port, values.host, resolve);
  });
  const address = server.address();
  const host = values.host.includes(':') ? `[${values.host}]` : values.host;
  const url = `http://${host}:${typeof address === 'object' && address ? address.port : port}/`;
  print(values.json ? JSON.stringify({ console: { url, access } }) : `${url}  ${access === 'act' ? 'with actions' : 'read-only'}`);
  await new Promise<void>((resolve) => {
    for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => resolve());
  });
  server.closeAllConnections();
}

const loopback = ['127.0.0.1', 'localhost', '::1'];

/** What others can reach must know by which name, and either who asks or that nobody may change anything. */
function checkReach({ host, 'allow-host': names = [], 'read-only': isReadOnly, 'iap-audience': audience }: Values): void {
  if (loopback.includes(host)) return;
  if (names.length === 0) throw new UsageError(`--host ${host} lets others in; --allow-host must say by which name they reach it`);
  if (!isReadOnly && audience === undefined)
    throw new UsageError(`--host ${host} lets others in; --iap-audience must say who they are, or --read-only that they change nothing`);
}

/** A project is read-only unless actions are allowed; an emulator holds nothing that could be lost. */
function accessOf({ 'read-only': isReadOnly, 'allow-actions': isAllowed }: Values, environment: Environment): Access & string {
  if (isReadOnly && isAllowed) throw new UsageError('--read-only and --allow-actions say the opposite; give one of them');
  const isEmulated = Boolean(environment.PUBSUB_EMULATOR_HOST && environment.FIRESTORE_EMULATOR_HOST);
  return !isReadOnly && (isAllowed || isEmulated) ? 'act' : 'read';
}
