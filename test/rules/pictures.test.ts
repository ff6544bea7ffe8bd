import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { pictured, pictureSources, sourceOf } from '../../tools/scripts/console-pictures.ts';
import { nonEmpty } from './source.ts';

test('the screenshots in docs/ are up to date (`npm run screenshots` updates them)', () => {
  const made: unknown = JSON.parse(readFileSync(pictureSources, 'utf8'));
  expect(made).toEqual(
    Object.fromEntries(nonEmpty(pictured).map((page) => [page, sourceOf(page)])),
  );
});
