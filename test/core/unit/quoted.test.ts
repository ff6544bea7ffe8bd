/** @module-tag bash */
import { execFileSync } from 'node:child_process';
import { describe, expect, test } from 'vitest';
import { toolkitCommand } from '../../../src/operator/diagnosis/toolkit-command.ts';
import { printable } from '../../../src/shared/core/printable.ts';
import { quoted } from '../../../src/shared/core/quoted.ts';

test.each([
  ['order-17', 'order-17'],
  ['orders/17', 'orders/17'],
  ['', "''"],
  ['order 17', "'order 17'"],
  ["it's $HOME", `'it'\\''s $HOME'`],
  ['a\u001b[2Jb', `"$(printf 'a\\033[2Jb')"`],
  ['a  b', `"$(printf 'a \\040b')"`],
  ['a\0b', `'a\\0b'`],
])('%j is quoted as %s', (word, written) => {
  expect(quoted(word)).toBe(written);
});

const characters = Array.from({ length: 0xa0 }, (_, code) => String.fromCharCode(code + 1));
const names = [
  ...characters.flatMap((one) => [one, `${one}\t${one}1${one}`]),
  "\u{1F469}\u200D\u{1F4BB}'; echo ran #",
  '\u202e$(echo ran)`echo ran`")',
  '\u2028%s\\n\\047',
  '--force\t',
  'two  spaces\n\n',
];

test('a quoted name is one printable line', () => {
  expect(names.map(quoted).map(printable)).toEqual(names.map(quoted));
});

describe.each(['sh', 'bash'])('%s', (shell) => {
  const wordsOf = (lines: readonly string[], LC_ALL: string) =>
    execFileSync(shell, ['-c', [`npx() { printf '%s\\0' "$@"; }`, ...lines].join('\n')], {
      env: { PATH: process.env.PATH, LC_ALL },
      stdio: ['ignore', 'pipe', 'inherit'],
      encoding: 'utf8',
    })
      .split('\0')
      .slice(0, -1);

  test.each(['C', 'C.UTF-8'])('reads every name back unchanged in the locale %s', (locale) => {
    expect(wordsOf([`npx ${names.map(quoted).join(' ')}`], locale)).toEqual(names);
  });

  test('passes names in a flag, an operand and a variable', () => {
    const name = "-it's\n";
    const lines = [
      toolkitCommand('message', { consumer: name }, name),
      `export NAME=${quoted(name)}; npx "$NAME"`,
    ];
    expect(wordsOf(lines, 'C')).toEqual([
      'pubsub-toolkit',
      'message',
      `--consumer=${name}`,
      '--',
      name,
      name,
    ]);
  });
});
