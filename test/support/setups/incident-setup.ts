/**
 * Setup for incident tests: a failing service, and the commands and console with which an operator
 * repairs it. These and Postgres are real, and Google's services are emulated.
 */

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { Firestore } from '@google-cloud/firestore';
import { expect, inject, onTestFinished } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import type { ConnectOptions, SubscribeOptions, Toolkit } from '../../../src/connect/api.ts';
import { connect } from '../../../src/connect/connect.ts';
import { consoleHandler } from '../../../src/console/console.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { startEmulator } from '../../../src/emulator/server.ts';
import { postgres } from '../../../src/entry/postgres.ts';
import { system } from '../../../src/shared/core/time.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { fetchPage } from '../clients/plain-page.ts';
import { confirmed } from '../data/confirmed.ts';
import { newProjectId } from '../data/unique-names.ts';
import {
  databaseEnvironment,
  databaseOptions,
  onPostgres,
} from '../databases/database-under-test.ts';
import { newPool, schemaOf } from '../databases/postgres-schemas.ts';
import { overrideSystemClock } from '../time/patient-system.ts';
import { hangMs } from '../time/until.ts';
import { serve } from './running-console.ts';

export const minute = 60_000;
export type Stage = Awaited<ReturnType<typeof openStage>>;
export type Tools = ReturnType<typeof toolsOf>;
/**
 * Whether the publisher and the subscriber share a database. With `separate`, one uses Firestore
 * and the other Postgres.
 */
export type Databases = 'shared' | 'separate';

const bash = async (script: string, env: Readonly<Record<string, string>>) =>
  (
    await promisify(execFile)('bash', ['--norc', '-c', script], {
      env: { PATH: process.env.PATH, ...env },
    })
  ).stdout;

const realAfter = system.clock.after;
/**
 * Database timeouts in `connect` are longer than this, and its pauses between attempts are shorter.
 */
const shortestTimeoutMs = 5_000;

/**
 * Starts an emulator whose clock begins `agoMs` in the past. Tests advance that clock to the
 * present, because CLI commands read the real clock of the Postgres server.
 */
export async function openStage(agoMs: number, databases: Databases = 'shared') {
  const time = manualTime(Date.now() - agoMs);
  const emulator = await startEmulator({ time });
  let isPatient = true;
  // Timers above a minute, such as lease renewals and heartbeats, follow the test's clock. Timeouts
  // are stretched so that they expire only in a hang.
  const restoreTimers = overrideSystemClock({
    after: (ms, run) =>
      ms > minute
        ? time.after(ms, run)
        : realAfter(ms < shortestTimeoutMs || !isPatient ? ms : hangMs, run),
  });
  const projectId = newProjectId();
  const open: Toolkit[] = [];
  const clients: Firestore[] = [];
  onTestFinished(async () => {
    restoreTimers();
    await Promise.all(open.map((ptk) => ptk.close()));
    await Promise.all(clients.map((client) => client.terminate()));
    await emulator.close();
  });
  /** The operator's commands get only these environment variables, and no other configuration. */
  const environment = {
    ...emulator.env,
    GOOGLE_CLOUD_PROJECT: projectId,
    ...databaseEnvironment(projectId),
  };
  const effects: string[] = [];
  const provider = { isDown: false };

  const start = async (options: ConnectOptions = {}) => {
    const ptk = await connect({
      projectId,
      emulator,
      log: silentLog,
      ...databaseOptions(projectId),
      ...options,
    });
    open.push(ptk);
    return ptk;
  };
  const tools = toolsOf(environment);
  const isSeparate = databases === 'separate';
  const publishesOnPostgres = onPostgres !== isSeparate;
  const startPublisher = (options: ConnectOptions = {}) =>
    start({
      database: publishesOnPostgres
        ? (postgres(newPool(), { schema: schemaOf(projectId) }) as never)
        : undefined,
      ...options,
    });
  const charge = (message: { text(): string }) => {
    if (provider.isDown)
      throw new TypeError('fetch failed', {
        cause: Object.assign(new Error(), { code: 'ECONNREFUSED' }),
      });
    effects.push(message.text());
  };
  /** `time.advance` waits only a minute for handlers, and thousands of retries can take longer. */
  const advance = async (ms: number): Promise<void> => {
    const untilMs = time.nowMs() + ms;
    try {
      await time.advance(ms);
    } catch (error) {
      if (!String(error).includes('still waits for')) throw error;
      await advance(untilMs - time.nowMs());
    }
  };
  const catchUp = () => advance(Math.max(Date.now() - time.nowMs(), 0));

  return {
    projectId,
    emulator,
    environment,
    time,
    effects,
    provider,
    start,
    /** A service whose database the operator's tools do not read. */
    startElsewhere(): Promise<Toolkit> {
      if (onPostgres) return start(databaseOptions(newProjectId()));
      const [databaseId, host] = [`other-${clients.length}`, emulator.firestore.address];
      const firestore = new Firestore({ projectId, databaseId, host, ssl: false });
      clients.push(firestore);
      return start({ firestore });
    },
    charge,
    // biome-ignore lint/nursery/noMisusedPromises: `toolsOf` returns a plain object
    ...tools,
    isSeparate,
    publishesOnPostgres,
    startPublisher,
    /** The connection that publishes to this service. With a shared database, it is the service. */
    publisherFor: async (service: Toolkit, options?: ConnectOptions) =>
      isSeparate ? startPublisher(options) : service,
    /** The commands and the console, connected to the publisher's database. */
    atPublisher: isSeparate
      ? toolsOf(
          {
            ...emulator.env,
            GOOGLE_CLOUD_PROJECT: projectId,
            ...(publishesOnPostgres && {
              DATABASE_URL: inject('postgresUrl'),
              DATABASE_SCHEMA: schemaOf(projectId),
            }),
          },
          false,
        )
      : tools,
    async service(options: SubscribeOptions = {}, connecting?: ConnectOptions) {
      const ptk = await start(connecting);
      await ptk.subscribe('billing', charge, { topic: 'orders', ...options });
      return ptk;
    },
    advance,
    catchUp,
    /**
     * Call this before applying a fix. It advances the clock to the present, and stops stretching
     * timers. On Postgres, a fix schedules work at the real time, which is slightly ahead of the
     * test's clock, and the service waits out the difference with a timer.
     */
    async beforeFix() {
      await catchUp();
      isPatient = false;
    },
  };
}

/** The commands and the console of an operator with these variables. */
function toolsOf(environment: Readonly<Record<string, string>>, hasSubscriber = true) {
  let consoleUrl: string | undefined;
  const cli = async (...args: string[]) => {
    const lines: string[] = [];
    const code = await runCli(args, environment, (line) => void lines.push(line));
    return { code, text: lines.join('\n') };
  };
  return {
    hasSubscriber,
    cli,
    json: async (...args: string[]) => JSON.parse((await cli(...args, '--json')).text),
    async page(path: string) {
      consoleUrl ??= await serve(consoleHandler({ environment, log: silentLog }));
      return fetchPage(consoleUrl + path);
    },
    /**
     * Makes the next page request start a new console, because a console caches each answer for
     * five seconds.
     */
    newConsole() {
      consoleUrl = undefined;
    },
    /**
     * Runs a printed command as it stands, and confirms it. Bash splits the words; a command of the toolkit then
     * runs in this process, which is quicker.
     */
    async run(command: string): Promise<void> {
      if (!command.startsWith('npx pubsub-toolkit '))
        return void (await bash(command, environment));
      const [, ...args] = (await bash(`npx() { printf '%s\\0' "$@"; }; ${confirmed(command)}`, {}))
        .split('\0')
        .slice(0, -1);
      // A repeated command may be refused.
      expect([0, 1]).toContain((await cli(...args)).code);
    },
  };
}
