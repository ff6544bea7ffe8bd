import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import { connections, queueOf } from '../../support/setups/connected.ts';

const { connectedAnew, environment } = connections();
beforeEach(async () => {
  const ptk = await connectedAnew();
  await ptk.publish('calls', { key: 'call-1', text: 'a', delayMs: 3_600_000 });
});

/**
 * Runs a command. If `answer` is given, the command runs as in a terminal, and gets that answer to
 * its confirmation prompt.
 */
async function run(line: string, answer?: string) {
  const [printed, told]: [string[], string[]] = [[], []];
  const note = (text: unknown): undefined => void told.push(String(text));
  const write = vi.spyOn(process.stderr, 'write').mockImplementation((text) => note(text) ?? true);
  onTestFinished(() => write.mockRestore());
  const prompt = answer === undefined ? undefined : async (text: string) => note(text) ?? answer;
  const TASK_QUEUES = line.startsWith('delay') ? queueOf(environment().GOOGLE_CLOUD_PROJECT) : '';
  const variables = { ...environment(), TASK_QUEUES };
  await runCli(line.split(' '), variables, (text) => void printed.push(text), { note, prompt });
  return { told, printed };
}

test.each(['status', 'doctor', 'dead-letters list --subscription typo'])(
  '`%s --json` has its place and an unknown name in the JSON alone',
  async (line) => {
    const { told, printed } = await run(`${line} --json`);
    expect(told).toEqual([]);
    expect(printed.map((text) => JSON.parse(text))).toMatchObject([
      {
        place: { project: environment().GOOGLE_CLOUD_PROJECT },
        ...(line.includes('typo') && { unknown: { name: 'typo' } }),
      },
    ]);
  },
);

test('a look-up of a waiting message by its key warns in the JSON alone', async () => {
  const { told, printed } = await run('delay get call-1 --json');
  expect(told).toEqual([]);
  expect(JSON.parse(printed.join()).delay.warning).toContain('key');
});

test('with --json, a question follows the project and the warnings', async () => {
  const { told } = await run('delay cancel typo --json', 'n');
  expect(told).toEqual([
    expect.stringContaining(`project ${environment().GOOGLE_CLOUD_PROJECT}`),
    expect.stringMatching(/^warning: .*typo/),
    expect.stringContaining('This would cancel'),
    expect.stringContaining('Continue?'),
    'Nothing was changed.',
  ]);
});
