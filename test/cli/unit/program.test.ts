import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { type CommandDefinition, commands } from '../../../src/cli/command-line/definitions.ts';
import { failureOf, UsageError } from '../../../src/cli/command-line/failure.ts';
import { parseCommandLine, verbFirst } from '../../../src/cli/parser.ts';
import { malformed, ToolkitError } from '../../../src/shared/core/errors.ts';

/** Every command and subcommand, with its name as typed on the command line. */
const all = Object.entries<CommandDefinition>(commands).flatMap(([name, command]) => [
  [name, command] as const,
  ...Object.entries(command.verbs ?? {}).map(([verb, its]) => [`${name} ${verb}`, its] as const),
]);

const parse = (line: string) => parseCommandLine(line.split(' '), () => {});

describe('help', () => {
  test.each(all)('of %s has examples that parse', (name, { examples }) => {
    expect(examples.length).toBeGreaterThan(0);
    for (const [line] of examples) {
      const words = /pubsub-toolkit ([^|"()>]+)/.exec(line)?.[1]?.trim() ?? '';
      expect(parse(words)?.name).toBe(name.split(' ')[0]);
    }
  });

  test.each(all)('of %s hides only existing flags', (_, { flags, hidden = [] }) => {
    expect(hidden.filter((name) => !Object.hasOwn(flags, name))).toEqual([]);
  });
});

describe('arguments', () => {
  test.each(['migrate ', 'migrate --databaseurl='])(
    '%sURL is rejected, and the error hides the password',
    (line) => {
      expect(() => parse(`${line}postgres://app:s3cret@db/shop`)).toThrow('postgres://…@db/shop');
    },
  );

  test.each([
    ['fifo --json status s', ['fifo', 'status', '--json', 's']],
    ['fifo --consumer status blocked', ['fifo', 'blocked', '--consumer', 'status']],
    ['delay --at 2026 reschedule x', ['delay', 'reschedule', '--at', '2026', 'x']],
    ['help fifo skip', ['fifo', 'skip', '--help']],
    ['emulator --json', ['emulator', '--json']],
    ['redrive --subscription s', ['redrive', '--subscription', 's']],
  ])('%s: the subcommand may follow flags', (line, words) => {
    expect(verbFirst(line.split(' '))).toEqual(words);
  });

  test.each([
    ['fifo blocked --number 3 --force', 'fifo'],
    ['fifo blocked s', 'fifo'],
    ['fifo status s --from 1 --consumer c --json', 'fifo'],
    ['delay plan --rate 5 --queues=1', 'delay'],
  ])('%s is still accepted', (line, name) => {
    expect(parse(line)?.name).toBe(name);
  });

  test.each([
    ['emulater', "unknown command 'emulater'; did you mean emulator?"],
    [
      'replay crm',
      "unknown command 'replay'; did you mean subscriptions replay or streams replay?",
    ],
    ['fifo skipp s', "unknown command 'skipp'; did you mean skip?"],
    ['redrive --subscripton s', "unknown option '--subscripton'; did you mean --subscription?"],
  ])('%s: the error suggests the closest name', (line, why) => {
    expect(() => parse(line)).toThrow(why);
  });

  test.each([
    [
      'redrive --key a --key=-b',
      { key: ['a', '-b'], source: [], 'dry-run': false, topic: undefined },
    ],
    ['console --port 1 --port=2', { port: '2', host: '127.0.0.1', 'no-payloads': false }],
    ['console --no-payloads', { 'no-payloads': true }],
    ['plan --order --delay 5s --rate -5', { order: 'outbox', delay: '5s', rate: '-5' }],
    ['fifo --consumer c status --json -- --to', { consumer: 'c', json: true, to: undefined }],
  ])('%s gives the command its flags', (line, flags) => {
    expect(parse(line)?.flags).toMatchObject(flags);
  });

  test.each([
    'redrive --as accept-new --consumer --dry-run',
    'plan --prices --json',
    'fifo status s --consumer -c',
    'doctor --consumer --',
  ])('%s is rejected, since a value is missing', (line) => {
    expect(() => parse(line)).toThrow('argument is ambiguous');
  });
});

describe('a failure', () => {
  test.each([
    [new UsageError('--limit is "x"'), 'USAGE'],
    [new ToolkitError('INVALID_SETTINGS', 'A is not set'), 'INVALID_SETTINGS'],
    [Object.assign(new Error('5 NOT_FOUND: no topic'), { code: 5 }), 'NOT_FOUND'],
    [
      new Error('not pulled', { cause: Object.assign(new Error('7'), { code: 7 }) }),
      'PERMISSION_DENIED',
    ],
    [new Error('port 80 is in use'), 'FAILED'],
    [malformed('at is x'), 'MALFORMED_MESSAGE'],
    ['text', 'FAILED'],
  ])('%s has the code %s', (error, code) => {
    expect(failureOf(error)).toEqual({
      code,
      message: error instanceof Error ? error.message : error,
    });
  });
});

test('the CLI’s minimum Node version matches package.json', () => {
  const { engines } = JSON.parse(readFileSync('package.json', 'utf8'));
  const [, least] = /const least = '([\d.]+)'/.exec(readFileSync('src/cli/main.ts', 'utf8')) ?? [];
  expect(engines.node).toBe(`>=${least}`);
});
