import { expect, test } from 'vitest';
import { type ConsoleOptions, consoleHandler } from '../../../src/console/console.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { served } from '../../support/clients/pushes.ts';

test('a misspelt option is rejected', () => {
  expect(() => consoleHandler({ payload: false } as ConsoleOptions)).toThrow(
    'consoleHandler has no option payload; there are environment, emulator, access, hosts, payloads, redact, log, database',
  );
});

test('a value of the wrong type is refused', () => {
  expect(() => consoleHandler({ payloads: 'false' as never })).toThrow(
    'consoleHandler: payloads is "false"; it must be true or false',
  );
});

const pubsub = { PUBSUB_EMULATOR_HOST: '127.0.0.1:8085' };
const postgres = { DATABASE_URL: 'postgres://127.0.0.1/shop' };

test.each([
  {},
  { PUBSUB_EMULATOR_HOST: '', FIRESTORE_EMULATOR_HOST: '127.0.0.1:8080' },
  pubsub,
  // The console may fall back from this database to Firestore.
  { ...pubsub, ...postgres },
  { ...postgres, STORE: 'postgres' },
])('access is required with the variables %j', (environment) => {
  expect(() => consoleHandler({ environment })).toThrow('consoleHandler needs the option access');
  expect(() => consoleHandler({ environment, access: () => ({ access: 'read' }) })).not.toThrow();
});

test.each([
  { ...pubsub, FIRESTORE_EMULATOR_HOST: '127.0.0.1:8080' },
  { ...pubsub, ...postgres, STORE: 'postgres' },
])('access is optional on an emulator: %j', (environment) => {
  expect(() => consoleHandler({ environment })).not.toThrow();
});

test.each([
  [{ access: 'read' }, 200],
  [{ access: [] }, 200],
  [false, 403],
  [undefined, 403],
  ['none', 403],
  [{ name: 'ada' }, 403],
  [{ access: false }, 403],
  [{ access: 'denied' }, 403],
])('a caller for whom access returns %j gets %i', async (caller, status) => {
  const url = await served(consoleHandler({ access: () => caller as never, log: silentLog }));
  expect((await fetch(`${url}/look.css`)).status).toBe(status);
});
