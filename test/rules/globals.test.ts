import { describe, expect, test } from 'vitest';
import { nameOf, nodesOf, nonEmpty, ourFiles, type SyntaxNode, textOf } from './source.ts';

/** Globals that expose the real time, randomness or settings, which code must take as arguments. */
const impureGlobals = new Set([
  'setTimeout',
  'setInterval',
  'setImmediate',
  'performance',
  'process',
  'crypto',
  'globalThis',
]);
const members = new Set(['Date.now', 'Math.random', 'AbortSignal.timeout']);
const modules = /^(node:)?(timers|timers\/promises|process|os|perf_hooks)$/;
const chance = /^(random|getRandom)/;

/** Lists the uses of the real time, randomness or settings in TypeScript source. */
function impureUsesIn(text: string): string[] {
  const nodes = nodesOf(text);
  /** Property names, such as `b` in `a.b` or `{ b: 1 }`, do not refer to globals. */
  const labels = new Set(
    nodes.flatMap(({ computed, property, key }) => (computed ? [] : [property, key])),
  );
  const isTaken = (node: SyntaxNode): boolean => {
    switch (node.type) {
      case 'Identifier':
        return !labels.has(node) && impureGlobals.has(nameOf(node));
      case 'MemberExpression':
        return members.has(nameOf(node));
      case 'NewExpression':
        return (
          nameOf(node.callee) === 'Date' &&
          Array.isArray(node.arguments) &&
          node.arguments.length === 0
        );
      case 'CallExpression':
        return nameOf(node.callee) === 'Date';
      case 'ImportDeclaration':
        return modules.test(String((node.source as SyntaxNode).value));
      case 'ImportSpecifier':
        return chance.test(nameOf(node.imported));
      default:
        return false;
    }
  };
  return nodes.filter(isTaken).map((node) => text.slice(Number(node.start), Number(node.end)));
}

function offences(folder: string, except: readonly string[]): string[] {
  const needless = except.filter((path) => impureUsesIn(textOf(path)).length === 0);
  const checked = nonEmpty(
    ourFiles(folder).filter((path) => path.endsWith('.ts') && !except.includes(path)),
  );
  return [
    ...needless.map((path) => `${path} needs no exception`),
    ...checked.flatMap((path) => impureUsesIn(textOf(path)).map((what) => `${path} uses ${what}`)),
  ];
}

describe('time, randomness and environment', () => {
  test('are injected into the library, except in the listed files', () => {
    expect(
      offences('src/shared', [
        'src/shared/core/time.ts',
        // This file uses `process.emitWarning` for calls that have no logger.
        'src/shared/core/warn-once.ts',
        'src/shared/backends/packages.ts',
        'src/shared/backends/google/rest.ts',
        'src/shared/backends/firestore/open.ts',
        // `firestoreClient` follows `FIRESTORE_DATABASE`, as Google's clients follow their variables.
        'src/shared/backends/firestore/client.ts',
        // The version of a row is a UUID, as its column demands.
        'src/shared/backends/postgres/table.ts',
        // The id of this copy of the package, in an SQL comment. The simulator never runs Postgres.
        'src/shared/backends/postgres/transactions/lender-lookup.ts',
        // A temporary schema is named after its machine and process.
        'src/shared/backends/postgres/temporary.ts',
      ]),
    ).toEqual([]);
  });

  test('are injected into the low-level API', () => {
    expect(offences('src/low-level', [])).toEqual([]);
  });

  test('are injected into the emulator, except in the listed files', () => {
    const withIds = [
      'firestore/transactions',
      'firestore/write-methods',
      'pubsub/serials',
      'pubsub/snapshots',
    ];
    expect(
      offences(
        'src/emulator',
        // `firestore/listen` may use real time, because a listener's heartbeat keeps a real
        // connection open.
        ['core/time', 'core/journal', 'firestore/listen', ...withIds].map(
          (file) => `src/emulator/${file}.ts`,
        ),
      ),
    ).toEqual([]);
  });

  test.each([
    'Date.now();',
    'const f = Date.now;',
    "const f = Date['now'];",
    'const wait = setTimeout;',
    'const { env } = process;',
    'f({ setTimeout });',
    'new Date();',
    'Date();',
    'performance.now();',
    'setTimeout(f, 1);',
    'globalThis.setTimeout(f, 1);',
    'setInterval(f, 1);',
    'setImmediate(f);',
    'AbortSignal.timeout(1);',
    'Math.random();',
    'process.env.A;',
    'process.hrtime.bigint();',
    'crypto.randomUUID();',
    "import { randomUUID } from 'node:crypto';",
    "import { randomBytes as bytes } from 'node:crypto';",
    "import { setTimeout as wait } from 'node:timers/promises';",
    "import process from 'node:process';",
  ])('the rule flags %s', (text) => {
    expect(impureUsesIn(text)).not.toEqual([]);
  });

  test.each([
    'new Date(0);',
    'Date.parse(a);',
    'Date.UTC(2026, 0);',
    'clock.setTimeout(f);',
    'const a = { process: 1 };',
    "import { createHash } from 'node:crypto';",
    'AbortSignal.any([a]);',
  ])('the rule allows %s', (text) => {
    expect(impureUsesIn(text)).toEqual([]);
  });
});
