import { expect, test } from 'vitest';
import { root } from '../rules/source.ts';
import { expectSurvivedFaults, summaryOf } from '../support/processes/demo-summary.ts';
import { openTerminal } from './support/terminal.ts';

test('npm run demo handles every webhook once, in order and on time, through faults and a kill -9', {
  timeout: 600_000,
}, async () => {
  const output = await (await openTerminal({ folder: root })).run('npm run demo');
  expectSurvivedFaults(summaryOf(output), 329);
  expect(output).toMatch(/killed +1 /);
});
