import { expect, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';

/** Runs a command line with runners that only print a result. */
async function run(line: string) {
  const [printed, notes]: [string[], string[]] = [[], []];
  const runner = async (_: unknown, { print }: { print(line: string): void }) => print('{"ran":1}');
  const code = await runCli(line.split(' '), {}, (text) => printed.push(text), {
    note: (text) => notes.push(text),
    overrides: { streams: runner, 'dead-letters': runner, doctor: runner },
  });
  return { code, printed, notes };
}

test.each([
  ['streams resume --all --consumer=', '--consumer is empty'],
  ['dead-letters retry --key a --key=b', '--key is given more than once'],
])('%s runs, with a warning', async (line, text) => {
  expect(await run(line)).toEqual({
    code: 0,
    printed: ['{"ran":1}'],
    notes: [expect.stringContaining(`warning: ${text}`)],
  });
});

test('with --json, the warning is a member of the result', async () => {
  const { printed, notes } = await run('streams skip s --number 5 --number 6 --json');
  expect(printed.map((line) => JSON.parse(line))).toEqual([
    { ran: 1, warnings: [expect.stringContaining('--number is given more than once')] },
  ]);
  expect(notes).toEqual([]);
});

test.each([
  'streams reset s --to 5 --epoch 2',
  'dead-letters list --key a --key a --limit 1 --limit 2',
  'doctor --subscription a --subscription b',
])('%s gets no warning', async (line) => {
  expect((await run(line)).notes).toEqual([]);
});
