import { expect, test } from 'vitest';
import { projectId } from '../terraform/cases.ts';
import { ApiError } from '../terraform/provider/cloud.ts';
import { projectNumber } from '../terraform/provider/server.ts';
import { command, openVerification, timeout } from './support/verify-cloud.ts';

/** Runs the command in a pseudo-terminal, and types an answer. */
const answering = (answer: string) =>
  `python3 -c 'import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))' ${command} <<<${answer}`;

test('verify:cloud passes after an error in each of its two applies, and leaves nothing', {
  timeout,
}, async () => {
  let functions = 0;
  const run = await openVerification({
    beforeFunction() {
      // The first three calls create the two functions, and the fourth lowers the timeout.
      if (++functions === 4) throw new ApiError('503: The service is unavailable');
      if (functions > 1) return;
      const bucket = `gcf-v2-sources-${projectNumber}-europe-west1`;
      throw new ApiError(`409: Could not create bucket ${bucket} in projects/${projectId}`);
    },
  });
  const { code, output } = await run.terminal.attempt(answering(projectId));
  expect(code, output).toBe(0);
  const report = run.report();
  console.log(report);
  expect(run.steps('passed')).toHaveLength(11);
  expect(report).toMatch(/## apply\n.*Attempt 1 of 3.*## lower timeout\n.*Attempt 1 of 3.*503/s);
  expect(report).toContain('gcf-v2-sources-PROJECT_NUMBER-europe-west1');
  expect(report).not.toMatch(/Not checked: \(functions\) (subscriptions|push)/);
  expect(report).toMatch(/- Terraform: \d+\.\d+/);
  expect(report).not.toMatch(new RegExp(`${projectId}|${projectNumber}|@`));
  expect(run.hasState()).toBe(false);
  run.expectNothingLeft();
});

test('verify:cloud changes nothing without a confirmation, or beside resources of the toolkit', async () => {
  const { terminal, stage, hasReport, hasState } = await openVerification();
  const unconfirmed = await terminal.attempt(command);
  expect(unconfirmed.code, unconfirmed.output).toBe(2);
  expect(unconfirmed.output).toMatch(/never lets anyone delete.*App Engine application.*--yes/s);
  const declined = await terminal.attempt(answering('no'));
  expect(declined.code, declined.output).toBe(2);
  expect(declined.output).toContain("The answer is not the project's id.");
  expect(stage.cloud.outside()).toEqual([]);

  await terminal.run(`export CLOUDSDK_CORE_PROJECT=${projectId}
    gcloud services enable pubsub.googleapis.com
    gcloud pubsub topics create orders
    gcloud pubsub topics create ptk-final`);
  const used = await terminal.attempt(`${command} --yes`);
  expect(used.code, used.output).toBe(2);
  expect(used.output).toContain('Use a new project.\n  topic ptk-final\nNothing was changed.');
  expect(stage.emulator.pubsub.topics()).toHaveLength(2);
  expect([stage.cloud.all(), hasReport(), hasState()]).toEqual([[], false, false]);
});
