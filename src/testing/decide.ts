import type { ConnectOptions } from '../connect/api.ts';
import type { Emulator } from '../emulator/server.ts';
import type { Environment } from '../shared/core/options.ts';

const warnings = {
  keptSchema:
    'useEmulator does not reset the Postgres schema of a connection that is given the emulator object. For a temporary schema in each test, remove the option emulator',
  otherHost:
    'PUBSUB_EMULATOR_HOST has changed since useEmulator set it, so this connection gets neither manual time nor a clean state. Leave the variable as it is',
  keptKeys:
    'useEmulator does not reset Redis or a custom store, so a key of an earlier test counts as a duplicate. Empty that store before each test, or omit the option in tests',
};

/** Whether `useEmulator` manages a connection, and what it cannot do for that connection. */
export function decideJoining(
  { emulator, database, redis, store }: ConnectOptions,
  own: Pick<Emulator, 'env' | 'tasks'>,
  environment: Environment,
): { readonly joins: boolean; readonly warning?: string } {
  if (typeof emulator === 'object')
    return database && emulator.tasks === own.tasks
      ? { joins: false, warning: warnings.keptSchema }
      : { joins: false };
  if (environment.PUBSUB_EMULATOR_HOST !== own.env.PUBSUB_EMULATOR_HOST)
    return { joins: false, warning: warnings.otherHost };
  const keepsKeys = redis || typeof store === 'object' || (database && !database.temporary);
  return keepsKeys ? { joins: true, warning: warnings.keptKeys } : { joins: true };
}

export const separateEmulatorWarning =
  'emulator: true starts a separate emulator, so useEmulator gives this connection neither manual time nor a clean state. To use the emulator of the test, omit the option. For a separate emulator without this warning, pass the result of startEmulator()';

export const earlyConnectionWarning =
  "connect was called before useEmulator started, so that connection does not use the test's emulator, and gets neither manual time nor a clean state. Start the application, or load it with await import(), in a beforeAll or beforeEach hook that follows useEmulator";

export const lostStateWarning = (lost: readonly string[]): string =>
  `an application stayed open between tests, and useEmulator removed ${lost.join(', ')}. To have them in every test, start the application in beforeEach, and close it in afterEach`;
