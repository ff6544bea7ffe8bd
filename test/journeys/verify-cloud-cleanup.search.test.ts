import { expect, test } from 'vitest';
import { until } from '../support/time/until.ts';
import { ApiError } from '../terraform/provider/cloud.ts';
import { command, openVerification, timeout } from './support/verify-cloud.ts';

const printedCommand = (output: string) =>
  /To finish the cleanup, run:\n(.+)/.exec(output)?.[1] ?? 'false';

/** Presses Ctrl-C in the middle of the apply. */
async function interruptedApply() {
  const run = await openVerification();
  const script = run.terminal.start(`exec ${command} --yes`);
  await until('a topic exists', () => run.stage.emulator.pubsub.topics().length > 0, timeout);
  void script.stop('SIGINT');
  const finished = async () => {
    await script.ended;
    await until('the script has a result', () => script.output().includes('Result: '), timeout);
  };
  return { run, script, finished };
}

test('after Ctrl-C during the apply, nothing is left', { timeout }, async () => {
  const { run, script, finished } = await interruptedApply();
  await finished();
  console.log(run.report());
  expect(await script.ended, script.output()).toBe(130);
  expect(run.steps('interrupted')).toEqual(['apply']);
  expect(run.steps('passed')).toEqual(['init', 'prepare', 'destroy', 'leftovers']);
  run.expectNothingLeft();
});

test('a second Ctrl-C keeps the state, and the printed command finishes the cleanup', {
  timeout,
}, async () => {
  const { run, script, finished } = await interruptedApply();
  await until('the destroy has started', () => script.output().includes('destroy: started'));
  await until('the second Ctrl-C is accepted', () => {
    if (script.output().includes('Stopping the cleanup')) return true;
    void script.stop('SIGINT');
    return false;
  });
  await finished();
  expect(run.steps('interrupted')).toEqual(['apply', 'destroy']);
  expect(run.stage.cloud.all()).not.toEqual([]);

  const again = await run.terminal.attempt(`${command} --yes`);
  expect(again.code).toBe(2);
  expect(again.output).toContain(printedCommand(script.output()));
  await run.terminal.run(printedCommand(script.output()));
  run.expectNothingLeft();
});

test('a lasting error fails the third apply, and a failed destroy keeps the state', {
  timeout,
}, async () => {
  const run = await openVerification({
    waitSeconds: 1,
    edits: [
      {
        file: 'tools/verify-cloud/terraform/main.tf',
        from: 'deletion_protection = false',
        to: 'deletion_protection = true',
      },
    ],
    beforeFunction() {
      throw new ApiError('429: Quota exceeded');
    },
  });
  const { code, output } = await run.terminal.attempt(`${command} --yes`);
  expect(code, output).toBe(1);
  expect(run.steps('failed')).toEqual(['apply', 'destroy']);
  expect(run.report()).toContain('Attempt 2 of 3 failed');
  expect(printedCommand(output)).toMatch(/terraform -chdir=.* destroy$/);
  expect(run.hasState()).toBe(true);
});
