import { expect, test } from 'vitest';
import { type ConsoleOptions, consoleHandler } from '../../../src/console/console.ts';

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
