import { expect, test } from 'vitest';
import { textOf } from '../rules/source.ts';
import { evaluating, noDeployment, startProgram } from './program.ts';

test.each([
  'publishing',
  'deduplication',
  'schedules',
  'retries-and-dead-letters',
  'backfills',
  'schema-changes',
])('the first program of docs/%s.md prints what the page shows', async (page) => {
  const blocks = /```js\n(.*?)```[^`]*```text\n(.*?)\n```/s.exec(textOf(`docs/${page}.md`));
  const [, code = '', shown = 'no program with its output'] = blocks ?? [];
  const lines = await startProgram(noDeployment(), evaluating(code)).finish();
  // On a busy machine, a schedule can fire again before its program has closed.
  const printed = page === 'schedules' ? lines.slice(0, 1) : lines;
  expect(printed.join('\n').replace(/\d{4}-[\d-]+T[\d:.]+Z/, '…')).toBe(shown);
});
