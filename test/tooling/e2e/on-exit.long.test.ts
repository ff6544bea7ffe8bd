import { expect, test } from 'vitest';
import { startNode } from '../../support/processes/node-process.ts';

const module = new URL('../../../tools/scripts/servers/on-exit.ts', import.meta.url).href;

test.each([
  ['without a handler of its own', '', { code: null, signal: 'SIGTERM' }],
  [
    'after its own handler',
    "process.once('SIGTERM', () => setImmediate(process.exit, 3));",
    { code: 3, signal: null },
  ],
])('a terminated process cleans up %s', async (_, handler, end) => {
  const program = `import { onExit } from ${JSON.stringify(module)};
    ${handler}
    onExit(() => console.log('cancelled'))();
    onExit(() => console.log('cleaned up'));
    process.stdin.resume();
    process.kill(process.pid, 'SIGTERM');`;
  const lines: string[] = [];
  const { ended } = startNode({ args: ['--eval', program], env: {} }, (line) => lines.push(line));
  expect([await ended, lines]).toEqual([end, ['cleaned up']]);
});
