import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { CrashFigures } from '../figures.ts';

const root = fileURLToPath(new URL('../../../', import.meta.url));

export const timeout = 900_000;
export const sound = { lost: 0, undocumentedRepeats: 0 };

/** How much of a failed run's output the error quotes. */
const mostLines = 20;
/** The report of a timeout is quoted in full. */
const isStall = (line: string): boolean => line.startsWith('timeout in ');

/**
 * Runs `npm run test:crash -- NAME` in separate processes, which take their seed from the inherited
 * `TEST_SEED`.
 *
 * @throws Error if a message was lost or repeated, or a deliberate defect was not detected
 */
export async function crashFigures(
  name: string,
  ...args: readonly string[]
): Promise<CrashFigures> {
  const { stdout } = await promisify(execFile)(
    process.execPath,
    ['test/crash/main.ts', name, ...args],
    { cwd: root },
  ).catch((error: Error & { readonly stdout: string }) => {
    const lines = error.stdout.split('\n');
    const findings = lines
      .filter((line) => /^seed |^\s*broken|NOT CAUGHT/.test(line))
      .slice(0, mostLines);
    const [stall, rest] = [lines.filter(isStall), lines.filter((line) => !isStall(line))];
    throw new Error([...findings, ...stall, error.message, ...rest.slice(-mostLines)].join('\n'));
  });
  const { crash, figures } = JSON.parse(stdout.trim().split('\n').at(-1) ?? '');
  if (crash !== name) throw new Error(`the figures are of ${crash}`);
  return figures;
}

/**
 * Runs a sample of a suite's test cases. A case sometimes does not reach its fault, but most faults
 * must happen.
 */
export async function sampleFigures(name: string, size: number): Promise<CrashFigures> {
  const figures = await crashFigures(name, `--sample=${size}`);
  const faults = Object.values(figures.faults).reduce((sum, count) => sum + count, 0);
  if (faults < size * 0.7) throw new Error(`only ${faults} of ${size} cases reached their fault`);
  return figures;
}
