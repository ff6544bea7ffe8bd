import { describe, expect, test } from 'vitest';
import { testFiles } from '../support/runner/tiers.ts';
import { checks, linesBreaking, type Rule } from './determinism.ts';
import { nonEmpty, ourFiles, textOf } from './source.ts';

/** The test files to check. `test/rules/` is excluded, because it quotes the forbidden code. */
const files = nonEmpty(
  ourFiles('test').filter((path) => /\.[cm]?[jt]s$/.test(path) && !path.startsWith('test/rules/')),
);
const breaking = new Map(files.map((path) => [path, linesBreaking(textOf(path))]));

const ownProcess = 'a program with a process of its own, whose clients read process.env';

/** Files that may break a rule, each with its reason. */
const exceptions: Partial<Record<Rule, Readonly<Record<string, string>>>> = {
  sleeps: {
    'test/crash/driver/progress.ts':
      'it slows manual time while Firestore’s client pauses in real time, and then polls again',
    'test/crash/worker/clients.ts':
      'it adds the latency of a slow machine, to test the crash driver',
    'test/crash/worker/time.ts':
      'it runs the product’s shortest timers, and polls for the idleness that lets manual time move',
    'test/emulator/integration/manual-time.long.test.ts':
      'it stalls its process on purpose, to stand in for a busy machine',
    'test/journeys/routes-terraform.release.test.ts': 'it stands in for Cloud Scheduler',
    'test/testing/integration/functions.long.test.ts': 'it stands in for a slow service',
    'test/serverless/run.ts': 'it stands in for Cloud Scheduler',
    'test/shop/run.ts': 'it prints the progress, on which no check depends',
    'test/support/servers/freezing-host/instance.ts':
      'the idle time and the grace time are those of the platform that it stands in for',
    'test/backends/postgres/support/upgrade/worker.ts':
      'it stands in for an application with a steady load and slow handlers',
  },
  'sleeps by the machine’s clock': {
    'test/backends/transports/integration/pull-close.test.ts':
      'its clock shortens the product’s own back-off',
    'test/deployables/support/careless-sink.ts': 'an error thrown in a timer is the subject',
  },
  'asserts on speed': {
    'test/emulator/firestore/integration/transactions.release.test.ts':
      'only `npm run conformance` asserts it, and expects Google’s emulator to be slower',
  },
  'changes the environment of its process': {
    'test/cli/integration/wrong-database.long.test.ts':
      "An embedded emulator's console reads the environment of its process",
    'test/delay/integration/delayed-publish.release.test.ts':
      'reading the variables is the subject',
    'test/backends/firestore/integration/named-database.test.ts':
      'reading the variable is the subject',
    'test/crash/main.ts': ownProcess,
    'test/console/e2e/http-access.release.test.ts':
      'google-auth-library reads its variables from process.env alone',
    'test/examples/example.ts': 'the examples make their clients from the environment, as users do',
    'test/emulator/pubsub/integration/wiring.release.test.ts':
      'how the client reads the variables is the subject',
    'test/package/programs/once.cjs': ownProcess,
    'test/package/programs/once.mjs': ownProcess,
    'test/shop/main.ts': ownProcess,
    'test/soak/main.ts': ownProcess,
    'test/support/runner/own-environment.ts': 'it restores the environment after each file',
    'test/delay/unit/calendar.long.test.ts': 'Node reads the time zone from process.env alone',
  },
  'counts the backlog of a whole emulator': {
    'test/emulator/integration/cross-origin-callers.long.test.ts':
      'it checks that refused requests changed nothing at all',
  },
};

const realSystem = "import { pause, system } from '../core/time.ts';";

const examples: Record<
  Rule,
  { readonly found: readonly string[]; readonly allowed: readonly string[] }
> = {
  sleeps: {
    found: [
      'setTimeout(f, 1);',
      'globalThis.setInterval(f, 1);',
      "import { setTimeout as pause } from 'node:timers/promises';",
      'await page.waitForTimeout(1);',
      'await scheduler.wait(1);',
      "run('setTimeout(f, 1)');",
    ],
    allowed: ['setImmediate(f);', 'await time.advance(1);'],
  },
  'sleeps by the machine’s clock': {
    found: [
      `${realSystem} await pause(system.clock, 1);`,
      `${realSystem} system.clock.after(1, f);`,
    ],
    allowed: [
      `${realSystem} await pause(time, 1);`,
      'const system = manualSystem(); await pause(system.clock, 1);',
    ],
  },
  'draws random values without a seed': {
    found: [
      'Math.random();',
      'f(Math.random);',
      'randomInt(9);',
      'fc.assert(property);',
      'fc.assert(property, { numRuns: 9 });',
    ],
    allowed: [
      'seededRandom(seed)();',
      'fc.assert(property, { seed });',
      'fc.assert(property, fuzzing(9));',
    ],
  },
  'retries a test': {
    found: [
      "test('a', { retry: 2 }, f);",
      "test.concurrent.each([1])('a', { retry: 2 }, f);",
      "describe('a', { retry: 1 }, f);",
    ],
    allowed: ['publish(message, { retry: null });'],
  },
  'has a time limit that a busy machine can reach': {
    found: [
      'vi.waitFor(f);',
      'vi.waitFor(f, 5_000);',
      'vi.waitUntil(f, { interval: 1 });',
      'expect.poll(f, { timeout: 5_000 });',
      "test('a', { timeout: 5_000 }, f);",
      "test('a', f, 5_000);",
      'AbortSignal.timeout(5_000);',
    ],
    allowed: [
      'vi.waitFor(f, { timeout: hangMs });',
      'expect.poll(f);',
      "test('a', { timeout: 600_000 }, f);",
    ],
  },
  'asserts on speed': {
    found: [
      'expect(performance.now() - startMs).toBeLessThan(9);',
      'expect(answer.tookMs).toBeLessThanOrEqual(9);',
    ],
    allowed: ['expect(time.nowMs() - startMs).toBeLessThan(9);'],
  },
  'depends on garbage collection': {
    found: ['globalThis.gc();', 'new WeakRef(a);', "run('--expose-gc');"],
    allowed: ['new WeakMap();'],
  },
  'changes the environment of its process': {
    found: [
      "process.env.A = 'a';",
      'process.env[name] ??= a;',
      'delete process.env.A;',
      'Object.assign(process.env, a);',
      "vi.stubEnv('A', 'a');",
    ],
    allowed: ['run({ env: { ...process.env, A } });', 'const a = process.env.A;'],
  },
  'passes a bare RegExp to toMatchObject, which cannot fail': {
    found: [
      'expect(a).toMatchObject({ message: /b/ });',
      'expect(a).rejects.toMatchObject([{ b: { c: /d/ } }]);',
    ],
    allowed: ['expect(a).toMatchObject({ message: expect.stringMatching(/b/) });'],
  },
  'counts the backlog of a whole emulator': {
    found: ['emulator.pubsub.backlog();', 'emulator().pubsub.backlog();'],
    allowed: ['emulator.pubsub.backlog(subscription);'],
  },
};

describe.each(Object.keys(checks) as Rule[])('no file under test/ %s', (rule) => {
  const excepted = Object.keys(exceptions[rule] ?? {});
  const linesOf = (path: string) => breaking.get(path)?.(rule) ?? [];

  test('unless it is listed with a reason', () => {
    expect(
      files
        .filter((path) => !excepted.includes(path))
        .flatMap((path) => linesOf(path).map((line) => `${path}:${line}`)),
    ).toEqual([]);
    expect(
      excepted.filter((path) => linesOf(path).length === 0),
      'these exceptions are no longer needed',
    ).toEqual([]);
  });

  test('and the rule flags its bad examples, but not its allowed examples', () => {
    const isFound = (text: string) => linesBreaking(text)(rule).length > 0;
    const { found, allowed } = examples[rule];
    expect([...found, ...allowed].filter(isFound)).toEqual(nonEmpty(found));
  });
});

test('no integration or end-to-end test uses the real system clock', () => {
  const tests = nonEmpty([...testFiles('integration'), ...testFiles('e2e')]);
  const importsRealSystem = (text: string) =>
    /import \{[^}]*\bsystem\b[^}]*\} from '[^']*core\/time\.ts'/.test(text);
  expect(importsRealSystem(realSystem)).toBe(true);
  expect(tests.filter((path) => importsRealSystem(textOf(path)))).toEqual([]);
});

test('no test spies on the system clock’s timers, which would leak memory', () => {
  const spiesOnTimers = (text: string) => /spyOn\(\s*system\.clock,\s*'after'/.test(text);
  expect(spiesOnTimers("vi.spyOn(system.clock, 'after')")).toBe(true);
  expect(files.filter((path) => spiesOnTimers(textOf(path)))).toEqual([]);
});
