import { expect, test } from 'vitest';
import { until } from '../support/time/until.ts';
import { emptyProject } from './support/empty-project.ts';
import { installedFolder } from './support/folders.ts';
import { section } from './support/page.ts';
import { openTerminal } from './support/terminal.ts';

test("the deployment guide's functions deploy to an empty project, and the guide's duplicate arrives once", {
  timeout: 600_000,
}, async () => {
  const [project, service] = [await emptyProject(), installedFolder()];
  const backlogs = () =>
    project.stage.cloud
      .all('google_pubsub_subscription')
      .map(({ values }) => project.emulator.pubsub.backlog(String(values.id)));
  /**
   * Replaces the guide's `sleep` command: waits until the deployed function has processed the
   * messages.
   */
  async function sleep() {
    await until('both messages are acked', () => backlogs().every((count) => count === 0));
    // Checks the backlog directly, because the guide's pull may return only a part of it.
    expect(project.emulator.pubsub.backlog('projects/my-project/subscriptions/first-look')).toBe(1);
  }
  const { run } = await openTerminal(service, project, { standIns: { sleep } });
  const guide = section('docs/functions.md', 'Deploy the functions');

  await run(section('docs/deploying.md', 'Prepare the project').block('sh'));
  await expect(run(guide.block('sh'))).rejects.toThrow('NOT_FOUND');
  await project.applyHcl(service.folder, guide.block('hcl'));
  // Turns off the faults of the emulator's production mode, in which some pulls return nothing.
  project.emulator.faults.replace([]);
  expect(await run(guide.block('sh'))).toBe('hello\n');
});
