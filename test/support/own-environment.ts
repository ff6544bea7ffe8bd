import { afterAll, vi } from 'vitest';

/**
 * Runs before each test file, and restores the environment after it. Files share a process, in an order that changes from run to run: a
 * `FIRESTORE_EMULATOR_HOST` that one leaves would send the clients of the next to an emulator that is closed.
 */
const before = { ...process.env };

afterAll(() => {
  vi.unstubAllEnvs();
  for (const name of Object.keys(process.env)) if (!(name in before)) delete process.env[name];
  Object.assign(process.env, before);
});
