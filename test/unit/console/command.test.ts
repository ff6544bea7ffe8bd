import { expect, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';

test.each([
  ['--host 0.0.0.0', '--allow-host must say by which name'],
  ['--host 0.0.0.0 --allow-host ptk.example.com', '--iap-audience must say who they are, or --read-only'],
  ['--host 0.0.0.0 --allow-host ptk.example.com --allow-actions', '--iap-audience must say who they are, or --read-only'],
  ['--host 0.0.0.0 --read-only', '--allow-host must say by which name'],
  ['--read-only --allow-actions', 'say the opposite'],
  ['--port 70000', 'a number from 0 to 65535'],
  ['--port http', 'a number from 0 to 65535'],
])('%s is refused before anything listens', async (line, why) => {
  await expect(runCli(['console', ...line.split(' ')], {}, () => {})).rejects.toThrow(why);
});
