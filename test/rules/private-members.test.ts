import { expect, test } from 'vitest';
import { nodesOf, nonEmpty, ourFiles, textOf } from './source.ts';

/** The one file that may use each client's private members. */
const owners = {
  'src/shared/backends/firestore/internals.ts': [
    '_clientPool',
    '_commit',
    '_committed',
    '_ops',
    '_prevTransactionId',
    '_queryOptions',
    '_settings',
    '_transactionIdPromise',
    '_writeBatch',
    'activeClients',
    'failedClients',
    'getInequalityFilterFields',
    'snapshot_',
  ],
  'src/shared/backends/google/pubsub-internals.ts': [
    '_inventory',
    '_stream',
    '_streams',
    '_subscriber',
    '_waitForFlush',
    'getClientAsync_',
    'modAckWithResponse',
  ],
  'src/shared/backends/postgres/connection/dead-connections.ts': ['_activeQuery'],
  'src/shared/backends/postgres/orms/prisma.ts': [
    '_appliedParent',
    '_clientVersion',
    '_createPrismaPromise',
    '_engine',
    '_engineConfig',
    '_extensions',
    '_originalClient',
    '_requestHandler',
  ],
};
const known = new Set(Object.values(owners).flat());

/** Google's clients mark most private members with one underscore at the start or the end. */
const isPrivate = (name: string) =>
  known.has(name) || /^(_[a-z][a-zA-Z]+|[a-z][a-zA-Z]+_)$/.test(name);

/** The private names that a text uses as a member, a property or a string. */
function privateNamesIn(text: string): string[] {
  const names = nodesOf(text).flatMap(({ type, property, key, value }) =>
    type === 'Literal' ? [value] : [property, key].map((node) => Object(node).name),
  );
  return [
    ...new Set(names.filter((name): name is string => typeof name === 'string' && isPrivate(name))),
  ].sort();
}

/** Names of that form that belong to no client. */
const unrelated: Readonly<Record<string, readonly string[]>> = {
  // Where Zod documents a schema's definition, for library authors.
  'src/runtime/consume/schema-paths.ts': ['_def', '_zod'],
};

test('only listed private members of clients are used, in one file per client', () => {
  const files = ['src', 'functions', 'appengine', 'tools/scripts', 'demo'].flatMap((folder) =>
    ourFiles(folder),
  );
  const uses = nonEmpty(files.filter((path) => path.endsWith('.ts')))
    .map((path) => [path, privateNamesIn(textOf(path))] as const)
    .filter(([, names]) => names.length > 0);
  expect(Object.fromEntries(uses)).toEqual({ ...owners, ...unrelated });
});

test.each([
  'db._pool.run();',
  'const { _pool: pool } = db;',
  "Reflect.get(db, 'pool_');",
  'message.modAckWithResponse(1);',
])('the rule flags %s', (text) => expect(privateNamesIn(text)).toHaveLength(1));
