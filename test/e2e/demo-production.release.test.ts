import { expect, onTestFinished, test } from 'vitest';
import { startNode } from '../support/node-process.ts';
import { cli } from './run-demo.ts';

test('in production mode, with faults and a kill -9, every webhook has its effect once, in order and on time', {
  timeout: 600_000,
}, async () => {
  const lines: string[] = [];
  const summary = Promise.withResolvers<void>();
  const { child, ended } = startNode(
    { args: [cli, 'demo', '--production', '--seed', '11', '--keep'], env: {} },
    (line) => lines.push(line) && line.endsWith('until Ctrl-C') && summary.resolve(),
  );
  onTestFinished(async () => {
    child.kill('SIGTERM');
    await ended;
  });
  await Promise.race([summary.promise, ended]);
  const output = lines.join('\n');
  const { demo } = JSON.parse(lines.find((line) => line.startsWith('{"demo"')) ?? '{}');
  expect(demo, output).toMatchObject({
    published: 329,
    effects: 329,
    lost: 0,
    doubled: 0,
    outOfOrder: 0,
    early: 0,
  });
  expect(demo.duplicatesSuppressed).toBeGreaterThan(50);

  expect(lines).toContain('export PTK_EMULATOR_MODE=production');
  // Production mode is strict, and only a strict emulator records permissions.
  const host = /PUBSUB_EMULATOR_HOST=(\S+)/.exec(output)?.[1];
  expect((await fetch(`http://${host}/permissions`)).status).toBe(200);
});
