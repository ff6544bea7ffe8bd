import { expect, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';

test.each([
  ['--host 0.0.0.0', 'set --allow-host to the host name'],
  ['--host 0.0.0.0 --allow-host ptk.example.com', 'pass --iap-audience'],
  ['--host 0.0.0.0 --allow-host ptk.example.com --allow-actions', 'pass --iap-audience'],
  ['--host 127.0.0.2 --allow-host ptk.example.com --read-only', 'pass --iap-audience'],
  ['--host 0.0.0.0 --read-only', 'set --allow-host to the host name'],
  ['--read-only --allow-actions', 'conflict; pass only one'],
  ['--port 70000', 'a number from 0 to 65535'],
  ['--port http', 'a number from 0 to 65535'],
])('%s is refused before anything listens', async (line, why) => {
  await expect(runCli(['console', ...line.split(' ')], {}, () => {})).rejects.toThrow(why);
});
