import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { plant, readMarkedSources, type Sources } from '../../../tools/simulate/planting/plant.ts';
import { protections } from '../../../tools/simulate/planting/protections.ts';
import { parse, variablesIn } from '../../../tools/simulate/planting/syntax.ts';
import { nodesOf } from '../../rules/source.ts';

const sources = readMarkedSources();
const withoutLayout = (files: Sources) =>
  [...files.values()].map((text) => text.replaceAll(/[\s(),;|&]/g, ''));

test('every planted bug makes the same change after its file is moved and reformatted', {
  timeout: 90_000,
}, () => {
  const folder = mkdtempSync(join(tmpdir(), 'ptk-moved-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const [index, text] of [...sources.values()].entries())
    writeFileSync(join(folder, `${index}.ts`), text);
  const biome = createRequire(import.meta.url).resolve('@biomejs/biome/bin/biome');
  const style = [
    '--line-width=100',
    '--indent-style=tab',
    '--javascript-formatter-quote-style=single',
  ];
  execFileSync(process.execPath, [biome, 'format', '--write', ...style, '.'], {
    cwd: folder,
    stdio: 'pipe',
  });
  const moved = readMarkedSources([folder]);

  expect(new Set(moved.values())).not.toEqual(new Set(sources.values()));
  for (const one of protections)
    expect(withoutLayout(plant(one, moved)), one.name).toEqual(withoutLayout(plant(one, sources)));
});

function withRenamedVariables(text: string): string {
  const shorthands = new Set(
    nodesOf(text).flatMap(({ shorthand, start }) => (shorthand ? [start] : [])),
  );
  const names = new Map(
    parse(text)
      .flatMap(variablesIn)
      .map(({ start, name }) => [start, String(name)]),
  );
  return [...names]
    .filter(([, name]) => !(name in globalThis))
    .toSorted(([a], [b]) => b - a)
    .reduce(
      (result, [start, name]) =>
        `${result.slice(0, start)}${shorthands.has(start) ? `${name}: ` : ''}renamed_${result.slice(start)}`,
      text,
    );
}

test('renaming variables breaks only five planted bugs, whose errors name the variable', {
  timeout: 90_000,
}, () => {
  const renamed = new Map([...sources].map(([path, text]) => [path, withRenamedVariables(text)]));
  const errors: string[] = [];
  for (const protection of protections) {
    try {
      plant(protection, renamed);
    } catch (error) {
      errors.push(String(error));
    }
  }
  expect(errors).toEqual(Array(5).fill(expect.stringMatching(/the surrounding code has no `\w+`/)));
});
