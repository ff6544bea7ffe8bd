import { expect, inject, onTestFailed, onTestFinished } from 'vitest';
import { root } from '../rules/source.ts';
import { startNode } from '../support/processes/node-process.ts';
import { unoptimizedWasm } from '../support/processes/wasm-flag.ts';
import { burst, type Deployment } from './example.ts';

const oldestClients = new URL('../support/processes/oldest-clients.ts', import.meta.url).href;

/** On a busy machine, Google's client computes a negative wait before it extends deadlines. */
const noTimerWarning = '--disable-warning=TimeoutNegativeWarning';

/** The flags with which Node loads the clients under test. */
const clientFlags = () => (inject('clients') === 'oldest' ? ['--import', oldestClients] : []);

/** The arguments with which Node runs this text as a module. */
export const evaluating = (text: string) => ['--input-type=module', '--eval', text];

/** Starts a program on the built package. */
export function startProgram(
  { env, logged }: Pick<Deployment, 'env' | 'logged'>,
  args: readonly string[],
  variables: Readonly<Record<string, string>> = {},
) {
  const printed: string[] = [];
  const { child, ended } = startNode(
    {
      args: [noTimerWarning, unoptimizedWasm, ...clientFlags(), ...args],
      env: { ...env, ...variables },
      cwd: root,
    },
    (line) => void (line.startsWith('{"') ? logged : printed).push(line),
  );
  onTestFailed(() => console.log(printed.slice(-40).join('\n')));
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await ended;
  });
  return {
    /** The lines that the program has printed, without the toolkit's log. */
    printed,
    /**
     * Closes the program's stdin, sends the signal if given, expects exit code 0, and returns the
     * output.
     */
    async finish(signal?: NodeJS.Signals) {
      child.stdin?.end();
      if (signal) child.kill(signal);
      expect(await ended, printed.join('\n')).toEqual({ code: 0, signal: null });
      return printed;
    },
  };
}

/** @throws Error if the text has no such part, so that no edit is lost when an example changes */
export function replaced(text: string, part: string | RegExp, replacement: string): string {
  const result = text.replace(part, () => replacement);
  if (result === text) throw new Error(`the example does not contain ${part}`);
  return result;
}

/**
 * Edits an example's source so that it uses the test's project instead of starting its own
 * emulator.
 */
export const withCreate = (text: string, { projectId }: Deployment) =>
  replaced(text, "projectId: 'shop', emulator: true", `projectId: '${projectId}', create: true`);

/**
 * The order ids and step names that get a suffix in each copy of an example's code: in copy `n`,
 * `17` becomes `17-n`, and `paid` becomes `paid-n`.
 */
const names = /\b(17|18|placed|paid|packed|sent|reminded)\b/g;

/**
 * How many copies run at once. With more, a publish can reach the database timeout on a busy
 * machine.
 */
const publishers = 10;

/**
 * Edits an example's source so that it publishes a burst of messages. Before the program closes, it
 * runs many copies of the code that each of `parts` matches, concurrently, and then waits until its
 * stdin is closed. That wait replaces `ptk.settled()`, which Google's emulators do not support.
 */
export function withBurst(text: string, ...parts: readonly RegExp[]): string {
  const copies = parts.flatMap((part) => {
    const [code] = part.exec(text) ?? [];
    if (!code) throw new Error(`the example does not contain ${part}`);
    return burst.map((n) => `async () => {\n${code.replace(names, `$1-${n}`)}\n}`);
  });
  const added = `const copies = [${copies.join(',')}].values();
await Promise.all(Array.from({ length: ${publishers} }, async () => {
  for (const copy of copies) await copy();
}));
for await (const _ of process.stdin);
`;
  const [end = ''] = /^await ptk\.(?:settled|close)\(\);.*\n/m.exec(text) ?? [];
  if (end === '') return text + added;
  return replaced(text, end, end.includes('settled') ? added : added + end);
}

/** The suffixes of the names in the program's own code and in its copies. */
export const suffixes = ['', ...burst.map((n) => `-${n}`)];

/** Expects exactly these lines: those of each list in its order, and the lists in any order. */
export function expectInterleaved(
  lines: readonly string[],
  lists: readonly (readonly string[])[],
): void {
  expect(lines.toSorted()).toEqual(lists.flat().sort());
  for (const list of lists.filter(({ length }) => length > 1))
    expect(lines.filter((line) => list.includes(line))).toEqual(list);
}

/** An environment without emulator addresses, for a program that starts its own emulator. */
export const noDeployment = () => ({ env: { METADATA_SERVER_DETECTION: 'none' }, logged: [] });
