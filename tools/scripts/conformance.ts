import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { startVitest } from 'vitest/node';
import { readNumberedTests } from './conformance/numbered-tests.ts';
import { embeddedResult, googleResult, type Outcome, outcomeOf } from './conformance/outcomes.ts';
import { rewritten, statements } from './conformance/statements.ts';
import { noteOf, type Row, readTable, renderTable } from './conformance/table.ts';
import { findGoogleEmulators } from './servers/google-emulators.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));
const tablePath = `${root}src/emulator/CONFORMANCE.md`;

const tests = readNumberedTests();
const outcomes = await runTests();
const keptColumn = existingGoogleColumn();
const rows = [...statements].map(([number, statement]): Row => {
  const own = outcomes.filter((outcome) => outcome.number === number);
  const google = keptColumn ? (keptColumn.get(number) ?? 'not run') : googleResult(own);
  return {
    number,
    statement,
    embedded: embeddedResult(own),
    google,
    note: noteOf(number, tests.get(number)),
  };
});
writeFileSync(tablePath, renderTable(rows));
report(rows);

async function runTests(): Promise<readonly Outcome[]> {
  process.env.CONFORMANCE = '1';
  const files = new Set([...tests.values()].flatMap((numbered) => numbered.files));
  const vitest = await startVitest([...files], {
    root,
    watch: false,
    project: ['emulator', 'integration', 'e2e'],
    testNamePattern: /conformance \d+: /,
    reporters: ['default'],
  });
  const cases = vitest.state.getTestModules().flatMap((module) => [...module.children.allTests()]);
  const errors = vitest.state.getUnhandledErrors();
  await vitest.close();
  // An error outside a test means that the results are incomplete. The error was printed above.
  if (errors.length > 0) process.exit(1);
  return cases.flatMap((test) => outcomeOf(test) ?? []);
}

/** The existing column for Google's emulators, if they are not installed on this machine. */
function existingGoogleColumn(): ReadonlyMap<number, string> | undefined {
  const missing = Object.values(findGoogleEmulators()).flatMap((found) =>
    'missing' in found ? found.missing : [],
  );
  if (missing.length === 0) return undefined;
  console.log(
    `The column of Google's emulator is kept as it was: ${[...new Set(missing)].join(', ')}.`,
  );
  const before = existsSync(tablePath) ? readTable(readFileSync(tablePath, 'utf8')) : [];
  return new Map(before.map(({ number, google }) => [number, google]));
}

function report(rows: readonly Row[]): void {
  console.log(
    rows
      .map(
        ({ number, embedded, google, statement }) =>
          `${String(number).padStart(3)}  ${embedded.padEnd(7)}  ${google.padEnd(17)}  ${statement}`,
      )
      .join('\n'),
  );
  for (const { title, target, differs, passed } of outcomes) {
    if (!passed)
      console.log(
        differs === undefined
          ? `failed on ${target}: ${title}`
          : `no longer differs on Google's emulator: ${title}`,
      );
  }
  const passing = rows.filter(({ embedded }) => embedded === 'pass').map(({ number }) => number);
  const rewrittenCount = passing.filter((number) => number in rewritten).length;
  const fail = rows.length - passing.length;
  process.exitCode = fail > 0 || outcomes.some(({ passed }) => !passed) ? 1 : 0;
  console.log(
    JSON.stringify({
      conformance: {
        statements: rows.length,
        pass: passing.length - rewrittenCount,
        rewritten: rewrittenCount,
        fail,
      },
    }),
  );
}
