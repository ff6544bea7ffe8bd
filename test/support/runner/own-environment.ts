import { afterAll, vi } from 'vitest';

/**
 * Runs before each test file, and restores the environment after it. Files share a process, in an
 * order that changes from run to run: a `FIRESTORE_EMULATOR_HOST` that one leaves would send the
 * clients of the next to an emulator that is closed.
 */
// Google's clients prefer these variables to the address that a test passes, so values from the
// developer's shell must be removed.
for (const name of ['FIRESTORE_EMULATOR_HOST', 'PUBSUB_EMULATOR_HOST', 'CLOUD_TASKS_EMULATOR_HOST'])
  delete process.env[name];
// A command under test must not open the developer's own database.
for (const name of ['DATABASE_URL', 'DATABASE_SCHEMA']) delete process.env[name];
const before = { ...process.env };

afterAll(() => {
  vi.unstubAllEnvs();
  for (const name of Object.keys(process.env)) if (!(name in before)) delete process.env[name];
  Object.assign(process.env, before);
});
