import { expect, test } from 'vitest';
import { promises } from '../../simulate/promises.ts';
import { protections } from '../../simulate/protections.ts';
import { nonEmpty, textOf } from './source.ts';

test('each promise that the simulator checks begins a row of docs/guarantees.md', () => {
  const rows = textOf('docs/guarantees.md').matchAll(/^\| ([^|]+) \|/gm);
  const guaranteed = [...rows].map(([, cell = '']) => cell);
  expect(
    nonEmpty(promises)
      .filter(({ row }) => !guaranteed.some((cell) => cell.startsWith(row)))
      .map(({ row }) => row),
  ).toEqual([]);
});

test('each protection that `npm run simulate` takes out is one line of the toolkit', () => {
  expect(protections.length).toBeGreaterThanOrEqual(30);
  expect(new Set(protections.map(({ name }) => name)).size).toBe(protections.length);
  const times = (text: string, part: string) => text.split(part).length - 1;
  expect(protections.filter(({ file, line }) => times(textOf(`src/${file}`), line) !== 1).map(({ name }) => name)).toEqual([]);
});

test('docs/guarantees.md says of each of them how often it was put to the test', () => {
  const [, simulated = ''] = textOf('docs/guarantees.md').split('## Simulated runs');
  expect(
    nonEmpty(promises)
      .filter(({ row }) => !simulated.includes(`| ${row} | `))
      .map(({ row }) => row),
  ).toEqual([]);
});
