import { expect, test } from 'vitest';
import { openTerminal } from './terminal.ts';

test('the working directory and exported variables carry over to the next script', async () => {
  const { run, save } = await openTerminal();
  await run('mkdir "a b" && cd "a b"\nexport NAME="x y"');
  await save('file', '$NAME `text`');
  expect(await run('echo "$NAME"; cat "../a b/file"')).toBe('x y\n$NAME `text`\n');
});

test.each(['false', 'false | cat'])('a script stops at the failing line `%s`', async (line) => {
  const { run } = await openTerminal();
  await expect(run(`echo before\n${line}\necho after`)).rejects.toThrow(/with 1:\nbefore\n$/);
});

test('a script returns while its background job still runs', async () => {
  const { run } = await openTerminal();
  const pid = await run('tail -f /dev/null &\necho $!');
  expect(process.kill(Number(pid), 0)).toBe(true);
});

test("without a project, a stand-in hides the machine's gcloud", async () => {
  const { run } = await openTerminal();
  expect(await run('command -v gcloud')).toContain('ptk-journey-');
  await expect(run('gcloud')).rejects.toThrow('no stand-in');
});
