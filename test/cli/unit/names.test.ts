import { expect, test } from 'vitest';
import { commands, shownNameOf } from '../../../src/cli/command-line/definitions.ts';
import { parseCommandLine } from '../../../src/cli/parser.ts';

function helpOf(...words: string[]): string {
  const lines: string[] = [];
  parseCommandLine([...words, '--help'], (line) => lines.push(line));
  return lines.join('\n');
}

test('help groups the commands by task, and omits only demo, redrive and delay plan', () => {
  const help = helpOf();
  const names = Object.keys(commands).map(shownNameOf);
  expect(help).toContain('Control delivery:\n  streams ');
  expect(names.filter((name) => !help.includes(`\n  ${name} `))).toEqual(['demo', 'redrive']);
  expect(helpOf('delay')).not.toContain('\n  plan ');
});

test.each(['streams', 'fifo'])('%s runs the stream commands, and names itself in help', (word) => {
  expect(parseCommandLine([word, '--subscription', 'crm', 'status', 's'], () => {})).toMatchObject({
    name: 'fifo',
    verb: 'status',
    flags: { subscription: 'crm' },
  });
  expect(helpOf(word, 'skip')).toContain(`Usage: pubsub-toolkit ${word} skip`);
});
