import { expect, test } from 'vitest';
import { type CommandDefinition, commands } from '../../../src/cli/command-line/definitions.ts';
import * as lists from '../../../tools/bench/operator/commands.ts';

test('the operator benchmark times every command and verb that takes a database', () => {
  const timed = Object.values(lists).flat();
  const names = Object.entries<CommandDefinition>(commands)
    .filter(([name, { flags }]) => 'database-url' in flags && name !== 'console')
    .flatMap(([name, { verbs }]) =>
      verbs ? Object.keys(verbs).map((verb) => `${name} ${verb}`) : name,
    );
  expect(names).toContain('streams blocked');
  expect(names.filter((name) => !timed.some((line) => `${line} `.startsWith(`${name} `)))).toEqual(
    [],
  );
});
