import { expect, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import { connections } from '../../support/setups/connected.ts';

const { connectedAnew, environment } = connections();

async function outputOf(...command: string[]): Promise<string> {
  const lines: string[] = [];
  await runCli(command, environment(), (line) => void lines.push(line));
  return lines.join('\n');
}

test('every cancellation of an unknown id is reported', async () => {
  const ptk = await connectedAnew();
  expect([
    await ptk.delays.cancel('a'),
    await ptk.delays.cancel('a'),
    await ptk.transaction((transaction) => ptk.delays.cancel('b', { transaction })),
  ]).toEqual(['unknown', 'unknown', 'unknown']);
  expect(await outputOf('delay', 'cancel', 'a', '--yes')).toContain('the id was unknown');
  expect(await outputOf('message', 'a')).toContain('no delayed message has had the id');
});

test('a cancellation that names a key does not hide the waiting message', async () => {
  const ptk = await connectedAnew();
  await ptk.publish('calls', { key: 'call-2', text: 'call', delayMs: 3_600_000 });
  await expect(ptk.delays.cancel('call-2')).rejects.toMatchObject({ code: 'MALFORMED_MESSAGE' });
  const output = await outputOf('message', 'call-2');
  expect(output).toContain('History: delayed');
  expect(output).not.toContain('cancelled');
});
