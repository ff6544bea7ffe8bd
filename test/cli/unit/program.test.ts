import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { type CommandDefinition, commands } from '../../../src/cli/command-line/definitions.ts';
import { failureOf, UsageError } from '../../../src/cli/command-line/failure.ts';
import { located } from '../../../src/cli/command-line/location.ts';
import { parseCommandLine, verbFirst } from '../../../src/cli/parser.ts';
import { runCli } from '../../../src/cli/program.ts';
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
});

describe('arguments', () => {
  test.each(['migrate ', 'migrate --databaseurl='])(
    '%sURL is rejected, and the error hides the password',
    (line) => {
      expect(() => parse(`${line}postgres://app:s3cret@db/shop`)).toThrow('postgres://…@db/shop');
    },
  );

  test.each([
    ['streams --json status s', ['streams', 'status', '--json', 's']],
    ['streams --consumer status blocked', ['streams', 'blocked', '--consumer', 'status']],
    ['delay --at 2026 reschedule x', ['delay', 'reschedule', '--at', '2026', 'x']],
    ['help streams skip', ['streams', 'skip', '--help']],
    ['emulator --json', ['emulator', '--json']],
    ['redrive --subscription s', ['redrive', '--subscription', 's']],
  ])('%s: the subcommand may follow flags', (line, words) => {
    expect(verbFirst(line.split(' '))).toEqual(words);
  });

  test.each([
    ['fifo status s', 'fifo was removed; use streams'],
    ['help fifo', 'fifo was removed; use streams'],
    ['delay plan --rate 5', 'delay plan was removed; use plan --delay'],
    ['delay status --rate 5', "unknown option '--rate'"],
    ['streams skip s --number 3 --to 9', "unknown option '--to'; it belongs to streams reset"],
    ['streams --to=9 skip s', "unknown option '--to=9'; it belongs to streams reset"],
    ['streams reset s --from 5', "unknown option '--from'; it belongs to streams replay"],
    ['streams resume s --number 5', "unknown option '--number'; it belongs to streams skip"],
    ['streams reset s --to 3 --dry-run', 'it belongs to streams resume, streams skip'],
    ['streams replay s --all --from 1', 'it belongs to streams resume, streams skip'],
    ['streams blocked s', "too many arguments for 'blocked'"],
    ['dead-letters discard a b', "too many arguments for 'discard'"],
    ['emulator env s', "too many arguments for 'env'"],
    ['emulator s', 'the only subcommand is env'],
    ['restored --seek --seek 2026-01-31T09:00:00Z', '--seek is given more than once'],
    ['emulator env --data-dir d --pubsub-port 1', "cannot be used with option '--pubsub-port"],
    ['migrate --print --database-url postgres://db', "cannot be used with option '--database-url"],
    ['migrate --firestore --print --project p', "cannot be used with option '--project"],
    ['plan --show-prices --delay-mode ledger', "cannot be used with option '--delay-mode"],
  ])('%s is a usage error: %s', (line, why) => {
    expect(() => parse(line)).toThrow(
      expect.objectContaining({ code: 'USAGE', message: expect.stringContaining(why) }),
    );
  });

  test.each(all.filter(([, { needsVerb }]) => !needsVerb))(
    '%s refuses every empty value, and a second value unless the flag is a list',
    (name, { flags, operands = '' }) => {
      const words = `${name}${operands.startsWith('<') ? ' x' : ''}`;
      for (const [flag, { type, multiple }] of Object.entries(flags)) {
        if (type === 'boolean') continue;
        expect(() => parse(`${words} --${flag}=`)).toThrow(`--${flag} is empty`);
        const twice = () => parse(`${words} --${flag} a --${flag}=b`)?.flags;
        if (multiple) expect(twice()).toHaveProperty(flag, ['a', 'b']);
        else expect(twice).toThrow(`--${flag} is given more than once`);
      }
    },
  );

  test.each([
    ['redrive --list --topic orders', '--topic needs --as accept-new'],
    ['redrive --as keep-old --topic orders', '--topic needs --as accept-new'],
    ['redrive --list --consumer billing', '--consumer selects no dead letters'],
    ['redrive --list --store firestore --database-schema a', 'omit --store firestore'],
    ['erase --key a --stream b', 'either one --key or one --stream'],
    ['migrate --project p', '--project needs --firestore'],
    ['plan --rate 1 --delay ledger --delay-mode handler-less', 'it must be a time'],
  ])('%s has a flag without effect, and is refused: %s', async (line, why) => {
    await expect(runCli(line.split(' '), {}, () => {})).rejects.toMatchObject({
      code: 'USAGE',
      message: expect.stringContaining(why),
    });
  });

  test.each([
    ['migrate', 'migrate --database-url URL --database-schema s'],
    ['migrate --print', 'migrate --database-schema s --print'],
    ['relay --once', 'relay --project p --database-url URL --database-schema s --once'],
  ])('the advice `%s` gets only the flags that it takes', (words, expected) => {
    const flags = ['--project p', '--database-url URL', '--database-schema s'];
    expect(located(`npx pubsub-toolkit ${words}`, { flags })).toBe(
      `npx pubsub-toolkit ${expected}`,
    );
  });

  test.each([
    ['emulater', "unknown command 'emulater'; did you mean emulator?"],
    [
      'replay crm',
      "unknown command 'replay'; did you mean subscriptions replay or streams replay?",
    ],
    ['streams skipp s', "unknown command 'skipp'; did you mean skip?"],
    ['redrive --subscripton s', "unknown option '--subscripton'; did you mean --subscription?"],
  ])('%s: the error suggests the closest name', (line, why) => {
    expect(() => parse(line)).toThrow(why);
  });

  test.each([
    [
      'redrive --key a --key=-b',
      { key: ['a', '-b'], source: [], 'dry-run': false, topic: undefined },
    ],
    ['console --port 2 --port=2', { port: '2', host: '127.0.0.1', 'no-payloads': false }],
    ['console --no-payloads', { 'no-payloads': true }],
    ['plan --order --delay 5s --rate -5', { order: 'outbox', delay: '5s', rate: '-5' }],
    ['streams --consumer c status --json -- --to', { consumer: 'c', json: true, to: undefined }],
  ])('%s gives the command its flags', (line, flags) => {
    expect(parse(line)?.flags).toMatchObject(flags);
  });

  test.each([
    'redrive --as accept-new --consumer --dry-run',
    'plan --prices --json',
    'streams status s --consumer -c',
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
  const [, least] = /const least = (\d+)/.exec(readFileSync('src/cli/main.ts', 'utf8')) ?? [];
  expect(engines.node).toBe(`>=${least}`);
});
