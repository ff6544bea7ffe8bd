import { expect, test } from 'vitest';
import { commands } from '../../../src/cli/command-line/definitions.ts';
import { parseCommandLine } from '../../../src/cli/parser.ts';

function helpOf(...words: string[]): string {
  const lines: string[] = [];
  parseCommandLine([...words, '--help'], (line) => lines.push(line));
  return lines.join('\n');
}

test('help groups the commands by task, and omits only demo and redrive', () => {
  const help = helpOf();
  const names = Object.keys(commands);
  expect(help).toContain('Control delivery:\n  streams ');
  expect(names.filter((name) => !help.includes(`\n  ${name} `))).toEqual(['demo', 'redrive']);
});

test('the help of a subcommand of streams lists only its own flags', () => {
  const help = helpOf('streams', 'skip');
  expect(help).toContain('Usage: pubsub-toolkit streams skip');
  expect(help).toContain('--number <N>');
  expect(help).not.toContain('--to <N>');
});
