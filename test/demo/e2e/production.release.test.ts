import { expect, onTestFinished, test } from 'vitest';
import { expectSurvivedFaults, summaryOf } from '../../support/processes/demo-summary.ts';
import { startNode } from '../../support/processes/node-process.ts';
import { demoArgs, webhooks } from '../support/run-demo.ts';

test('in production mode, with faults and a kill -9, every webhook has its effect once, in order and on time', {
  timeout: 600_000,
}, async () => {
  const lines: string[] = [];
  const summary = Promise.withResolvers<void>();
  const { child, ended } = startNode(
    { args: demoArgs('--production', '--keep'), env: {} },
    (line) => lines.push(line) && line.endsWith('until Ctrl-C') && summary.resolve(),
  );
  onTestFinished(async () => {
    child.kill('SIGTERM');
    await ended;
  });
  await Promise.race([summary.promise, ended]);
  const output = lines.join('\n');
  expectSurvivedFaults(summaryOf(output), webhooks);

  expect(lines).toContain('export PTK_EMULATOR_MODE=production');
  // Production mode enforces IAM, and only then does the emulator record the permissions used.
  const host = /PUBSUB_EMULATOR_HOST=(\S+)/.exec(output)?.[1];
  expect((await fetch(`http://${host}/permissions`)).status).toBe(200);
});
