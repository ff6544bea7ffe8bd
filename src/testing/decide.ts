import type { ConnectOptions } from '../connect/api.ts';
import type { Emulator } from '../emulator/server.ts';
import { invalid } from '../shared/core/errors.ts';
import type { Environment } from '../shared/core/options.ts';

const keptKeysWarning =
  'useEmulator does not reset Redis or a custom store, so a key of an earlier test counts as a duplicate. Empty that store before each test, or omit the option in tests';

/**
 * Whether `useEmulator` manages a connection, and what it cannot do for that connection.
 * @throws INVALID_SETTINGS if the connection would leave the test's emulator unasked
 */
export function decideJoining(
  { emulator, database, redis, store }: ConnectOptions,
  own: Pick<Emulator, 'env'>,
  environment: Environment,
): { readonly joins: boolean; readonly warning?: string } {
  if (typeof emulator === 'object') return { joins: false };
  if (environment.PUBSUB_EMULATOR_HOST !== own.env.PUBSUB_EMULATOR_HOST)
    throw invalid(
      "connect: PUBSUB_EMULATOR_HOST has changed since useEmulator set it, so this connection would not use the test's emulator. Leave the variable as it is. For a separate emulator, pass the result of startEmulator() as emulator",
    );
  const keepsKeys = redis || typeof store === 'object' || (database && !database.temporary);
  return keepsKeys ? { joins: true, warning: keptKeysWarning } : { joins: true };
}

export const earlyConnectionWarning =
  "connect was called before useEmulator started, so that connection does not use the test's emulator, and gets neither manual time nor a clean state. Start the application, or load it with await import(), in a beforeAll or beforeEach hook that follows useEmulator";

export const lostStateWarning = (lost: readonly string[]): string =>
  `an application stayed open between tests, and useEmulator removed ${lost.join(', ')}. To have them in every test, start the application in beforeEach, and close it in afterEach`;
