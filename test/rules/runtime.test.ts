import { describe, expect, test } from 'vitest';
import { importsOf, nameOf, nodesOf, nonEmpty, ourFiles, textOf } from './source.ts';

const product = ['src', 'functions', 'appengine']
  .flatMap((folder) => ourFiles(folder))
  .filter((path) => path.endsWith('.ts'));
const under = (...folders: string[]) =>
  nonEmpty(product.filter((path) => folders.some((folder) => path.startsWith(folder))));
/**
 * The code that is built on the low-level library: `src/runtime/` and the programs that use it.
 * `src/testing/` is excluded, because it provides in-memory stores for users' tests.
 */
const programs = under(
  'src/runtime/',
  'src/connect/',
  'src/console/',
  'src/cli/',
  'functions/',
  'appengine/',
);

const callsIn = (text: string, pattern: RegExp): string[] =>
  nodesOf(text)
    .filter(({ type }) => type === 'CallExpression' || type === 'NewExpression')
    .map(({ callee }) => nameOf(callee))
    .filter((name) => pattern.test(name));
const callers = (pattern: RegExp): string[] =>
  programs.filter((path) => callsIn(textOf(path), pattern).length > 0);

const storeFactory =
  /^((firestore|redis|rest|twoTier|memory)\w*(Store|Ledger|Transactions|Cache|Inspection|Database)|duplicatesIn\w+)$/;
const layerFactory =
  /^(create(Executor|KeyLayer|Dedup|DedupFifo|Fifo|FifoCommands|Outbox|(Runtime)?(Sequencer|Relay)|Delay|Delays|DelaysWithin|DelayStatus|Release|Repair|Push)|start(Relay|RuntimeRelay|Pull|SharedPull|Sources)|redrive|createFifoHandler|createTransactionalFifo)$/;
const deadLetterFactory = /^(deadLetterTopic|deadLetterCopies|rejectedDeadLetters)$/;

describe('the runtime', () => {
  test('alone constructs stores', () => {
    expect(callers(storeFactory)).toEqual([
      'src/runtime/context/context.ts',
      'src/runtime/open.ts',
    ]);
  });

  test('alone assembles layers, relays and transports', () => {
    expect(
      nonEmpty(callers(layerFactory)).filter((path) => !path.startsWith('src/runtime/')),
    ).toEqual([]);
  });

  test('decides in one function where dead letters go', () => {
    const path = 'src/runtime/context/dead-letters.ts';
    expect(callers(deadLetterFactory)).toEqual([path]);
    const text = textOf(path);
    const functions = nodesOf(text).filter(({ type }) => type === 'FunctionDeclaration');
    const deciding = functions.filter(
      ({ start, end }) =>
        callsIn(text.slice(Number(start), Number(end)), deadLetterFactory).length > 0,
    );
    expect(deciding.map(({ id }) => nameOf(id))).toEqual(['deadLettersOf']);
    expect(programs.filter((other) => /config\.deadLetterTopic/.test(textOf(other)))).toEqual([
      path,
    ]);
  });

  test.each([
    ['firestoreFifoStore(db, clock);', storeFactory],
    ['const a = () => firestoreDelayLedger(db);', storeFactory],
    ['redisDoneCache(client);', storeFactory],
    ['await createRelay(parts)();', layerFactory],
    ['deadLetterTopic(publisher, topic).publish(a, b);', deadLetterFactory],
  ])('these rules find %s', (text, pattern) => {
    expect(callsIn(text, pattern)).toHaveLength(1);
  });
});

describe('database clients', () => {
  const importers = (paths: readonly string[], target: RegExp) =>
    paths.flatMap((path) =>
      importsOf(path).flatMap((one) => (target.test(one.target) ? [{ path, ...one }] : [])),
    );
  const clients = /^(@google-cloud\/firestore|firebase-admin|redis|ioredis|@redis\/client|pg)$/;

  test('are not imported by the runtime, the console, the CLI or the deployables, not even as types', () => {
    expect(importers(programs, clients)).toMatchObject([
      { path: 'src/connect/api.ts', typeOnly: true },
      { path: 'src/connect/postgres-api.ts', typeOnly: true },
    ]);
  });

  test('are reached through a backend only where ports are opened', () => {
    const paths = importers(programs, /^src\/shared\/backends\/(firestore|redis)\//).flatMap(
      ({ path, typeOnly }) => (typeOnly ? [] : [path]),
    );
    // `connect` creates the Firestore client that it shows as `ptk.firestore`, and `dev` tries
    // Redis once before it starts a function.
    expect([...new Set(paths)]).toEqual([
      'src/cli/dev/redis.ts',
      'src/connect/open.ts',
      'src/runtime/open.ts',
    ]);
  });

  test('of Firestore are named only by its store, by documents, and by public type defaults', () => {
    const others = product.filter(
      (path) => !/^src\/(shared\/backends\/firestore|documents)\//.test(path),
    );
    expect(importers(others, /^@google-cloud\/firestore$/).map(({ path }) => path)).toEqual([
      'src/connect/api.ts',
    ]);
  });
});
