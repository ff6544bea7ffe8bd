import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { type CommandDefinition, commands } from '../../../src/cli/common/definitions.ts';
import { failureOf, UsageError } from '../../../src/cli/common/failure.ts';
import { programOf, verbFirst } from '../../../src/cli/program.ts';
import { malformed, ToolkitError } from '../../../src/shared/core/errors.ts';

/** Every command and verb, by its words. */
const all = Object.entries<CommandDefinition>(commands).flatMap(([name, plan]) => [
  [name, plan] as const,
  ...Object.entries(plan.verbs ?? {}).map(([verb, its]) => [`${name} ${verb}`, its] as const),
]);

/** What Commander makes of the words: the command that would run, or why none does. */
async function parsed(line: string): Promise<string> {
  let ran = '';
  const program = programOf(async (command) => {
    ran = command;
  }).configureOutput({ writeOut: () => {}, writeErr: () => {} });
  return program.parseAsync(verbFirst(line.split(' ')), { from: 'user' }).then(
    () => ran,
    (error: Error) => error.message,
  );
}

describe('help', () => {
  test.each(all)('of %s has an example that the command takes', async (name, { examples }) => {
    expect(examples.length).toBeGreaterThan(0);
    for (const [line] of examples) {
      const words = /pubsub-toolkit ([^|"()>]+)/.exec(line)?.[1]?.trim() ?? '';
      expect(await parsed(words)).toBe(name.split(' ')[0]);
    }
  });

  test.each(all)('of %s names only flags that there are', (_, { flags, idle = [] }) => {
    expect(idle.filter((name) => !Object.hasOwn(flags, name))).toEqual([]);
  });
});

describe('words', () => {
  test.each([
    ['fifo --json status s', ['fifo', 'status', '--json', 's']],
    ['fifo --consumer status blocked', ['fifo', 'blocked', '--consumer', 'status']],
    ['delay --at 2026 reschedule x', ['delay', 'reschedule', '--at', '2026', 'x']],
    ['help fifo skip', ['fifo', 'skip', '--help']],
    ['emulator --json', ['emulator', '--json']],
    ['redrive --subscription s', ['redrive', '--subscription', 's']],
  ])('%s: the verb may stand behind flags', (line, words) => {
    expect(verbFirst(line.split(' '))).toEqual(words);
  });

  test.each([
    ['fifo blocked --number 3 --force', 'fifo'],
    ['fifo blocked s', 'fifo'],
    ['fifo status s --from 1 --consumer c --json', 'fifo'],
    ['delay plan --rate 5 --queues=1', 'delay'],
  ])('%s is taken as it always was', async (line, name) => {
    expect(await parsed(line)).toBe(name);
  });

  test.each([
    ['emulater', "unknown command 'emulater'\n(Did you mean emulator?)"],
    ['fifo skipp s', "unknown command 'skipp'\n(Did you mean skip?)"],
    ['redrive --subscripton s', "unknown option '--subscripton'\n(Did you mean --subscription?)"],
  ])('%s: what may have been meant is named', async (line, why) => {
    expect(await parsed(line)).toContain(why);
  });
});

describe('a failure', () => {
  test.each([
    [new UsageError('--limit is "x"'), 'USAGE'],
    [Object.assign(new Error('unknown'), { code: 'ERR_PARSE_ARGS_UNKNOWN_OPTION' }), 'USAGE'],
    [new ToolkitError('INVALID_SETTINGS', 'A is not set'), 'INVALID_SETTINGS'],
    [Object.assign(new Error('5 NOT_FOUND: no topic'), { code: 5 }), 'NOT_FOUND'],
    [new Error('not pulled', { cause: Object.assign(new Error('7'), { code: 7 }) }), 'PERMISSION_DENIED'],
    [new Error('port 80 is in use'), 'FAILED'],
    [malformed('at is x'), 'MALFORMED_MESSAGE'],
    ['text', 'FAILED'],
  ])('%s has the code %s', (error, code) => {
    expect(failureOf(error)).toEqual({ code, message: error instanceof Error ? error.message : error });
  });
});

test('the least Node that the command asks for is that of package.json', () => {
  const { engines } = JSON.parse(readFileSync('package.json', 'utf8'));
  const [, least] = /const least = '([\d.]+)'/.exec(readFileSync('src/cli/main.ts', 'utf8')) ?? [];
  expect(engines.node).toBe(`>=${least}`);
});
