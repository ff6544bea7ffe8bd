import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';
import { summaryOf } from '../../support/processes/demo-summary.ts';
import { startNode } from '../../support/processes/node-process.ts';
import { searchSize, seed } from '../../support/runner/seed.ts';

const cli = fileURLToPath(new URL('../../../dist/src/cli/main.js', import.meta.url));
const sample = new URL('./demo-sample.ts', import.meta.url).href;

/**
 * The number of webhooks, and the arguments for Node. The long tests already run the whole demo, so
 * the tests of its flags use a sample of the webhooks, with twice the rate of faults.
 */
const size = searchSize({
  usual: { webhooks: 52, node: ['--import', sample], chaos: ['--chaos', '1'] },
  search: { webhooks: 329, node: [], chaos: [] },
});
export const { webhooks } = size;

export const demoArgs = (...flags: string[]): string[] => [
  ...size.node,
  ...[cli, 'demo', '--seed', `${seed}`],
  ...(flags.includes('--chaos') ? [] : size.chaos),
  ...flags,
];

/** Runs the built demo, and returns its exit code and its summary. */
export async function runDemo(...flags: string[]) {
  const lines: string[] = [];
  const { child, ended } = startNode({ args: demoArgs(...flags), env: {} }, (line) =>
    lines.push(line),
  );
  onTestFinished(() => void child.kill('SIGTERM'));
  const { code } = await ended;
  return { code, demo: summaryOf(lines.join('\n')) };
}
