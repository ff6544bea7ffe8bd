/** @module-tag bash */
import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { quoted } from '../../../src/shared/core/quoted.ts';

test.each([
  ['order-17', 'order-17'],
  ['orders/17', 'orders/17'],
  ['', "''"],
  ['order 17', "'order 17'"],
  ["it's $HOME", `'it'\\''s $HOME'`],
  ['a\u001b[2Jb', `$'a\\x1b[2Jb'`],
  ["\u202e'\\", `$'\\xe2\\x80\\xae\\'\\\\'`],
])('%j is quoted as %s, which a shell reads back unchanged', (word, written) => {
  expect(quoted(word)).toBe(written);
  expect(execFileSync('bash', ['--norc', '-c', `printf %s ${written}`]).toString()).toBe(word);
});
