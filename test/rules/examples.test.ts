import { expect, test } from 'vitest';
import { nameOf, nodesOf, nonEmpty, ourFiles, textOf } from './source.ts';

const ownEmulator = 'a test that starts its own emulator and sets its own number of messages';
const printed = 'test/examples/guide-programs.release.test.ts compares its output with its guide';
const noMessages = 'it handles no messages';
const imported = 'other examples import it';
const routeJourneys = 'test/journeys/ runs it with docs/routes.md';

/** The examples that need no burst test in `test/examples/`, each with the reason. */
const exempt: Readonly<Record<string, string>> = {
  'back-off.mjs': printed,
  'backfill.mjs': printed,
  'bundle.sh': noMessages,
  'change-over/compose.yaml': noMessages,
  'change-over/firebase.sh': noMessages,
  'change-over/gcloud.sh': noMessages,
  'cron.mjs': printed,
  'emulator.test.ts': ownEmulator,
  'fastify.mjs': 'test/package/fastify.release.test.ts installs Fastify and sends the burst',
  'handle-once.mjs': printed,
  'next/app/toolkit.js': imported,
  'orms/schema.prisma': noMessages,
  'postgres.test.mjs': ownEmulator,
  'publish-in-transaction.mjs': printed,
  'python/publish.py': routeJourneys,
  'python/service.py': routeJourneys,
  'python/verify.py': noMessages,
  'reminder.test.mjs': ownEmulator,
  'schema-change.mjs': printed,
  'setting.ts': imported,
  'settled.test.mjs': ownEmulator,
  'sql-store.test.ts': noMessages,
  'under-faults.test.mjs': ownEmulator,
};

// test/journeys/pipelines.release.test.ts runs the pipeline as a whole.
// test/shop/e2e/shop.release.test.ts runs the shop as a whole.
// test/package/nestjs.release.test.ts installs NestJS and runs its recipe.
// test/journeys/tutorial.release.test.ts runs the tutorial.
const examples = ourFiles('examples')
  .map((path) => path.slice('examples/'.length))
  .filter((path) => !/^(nestjs|pipeline|shop|tutorial)\//.test(path));
const tested = nonEmpty(
  ourFiles('test/examples')
    .filter((path) => path.endsWith('.test.ts'))
    .flatMap((path) => [...textOf(path).matchAll(/^example\(\s*'([^']+)'/gm)])
    .map(([, file = '']) => file),
);

test('every example runs with a burst in test/examples/, or is exempt for a reason', () => {
  expect([...new Set(tested), ...Object.keys(exempt)].sort()).toEqual(examples.toSorted());
});

test('every example of the documentation is in examples/', () => {
  const shown = ourFiles()
    .filter((path) => path.endsWith('.md'))
    .flatMap((path) => [...textOf(path).matchAll(/^<!-- example: (\S+) -->$/gm)])
    .map(([, path = '']) => path);
  expect(nonEmpty(shown).filter((path) => !path.startsWith('examples/'))).toEqual([]);
});

/** The advice of the guides that a program does not follow. */
function ignoredAdvice(code: string): readonly string[] {
  // A snippet without this call need not be a complete program.
  if (!code.includes('pool.connect(')) return [];
  const takesClient = nodesOf(code).some(
    ({ type, callee }) => type === 'CallExpression' && /\bpool\.connect$/.test(nameOf(callee)),
  );
  const hasListener = /\.on\('connect', \(client\) => client\.on\('error'/.test(code);
  return takesClient && !hasListener ? ['a client of the pool has no error listener'] : [];
}

test('every example that a reader copies into a service handles pool errors', () => {
  // Tests, and the scripts in `local/` that run an example, are not part of a service.
  const copied = ourFiles('examples').filter(
    (path) => /\.(ts|m?js)$/.test(path) && !/\.(test|spec)\.|\/local\//.test(path),
  );
  expect(
    nonEmpty(copied).flatMap((path) =>
      ignoredAdvice(textOf(path)).map((advice) => `${path}: ${advice}`),
    ),
  ).toEqual([]);
});

test('every snippet of the README and the guides handles pool errors', () => {
  const blocks = /^(<!-- example: \S+ -->\n\n)?```(?:js|ts)\n(.*?)^```/gms;
  const snippets = ourFiles()
    .filter((path) => /^(README|docs\/[\w-]+)\.md$/.test(path))
    .flatMap((path) =>
      [...textOf(path).matchAll(blocks)].flatMap(([, marker, code = '']) =>
        marker ? [] : [{ path, code }],
      ),
    );
  expect(
    nonEmpty(snippets).flatMap(({ path, code }) =>
      ignoredAdvice(code).map((advice) => `${path}: ${advice}`),
    ),
  ).toEqual([]);
});

test('the rule for advice flags a client without an error listener', () => {
  expect(ignoredAdvice("pool.on('error', log); await pool.connect()")).toHaveLength(1);
});
