import { expect, onTestFinished, test } from 'vitest';
import { startCloudFront } from '../support/servers/cloud-front/front.ts';
import { emptyProject } from './support/empty-project.ts';
import { installedFolder } from './support/folders.ts';
import { restApi } from './support/gcloud/command.ts';
import { section } from './support/page.ts';
import { openTerminal } from './support/terminal.ts';

const projectId = 'my-project';
const quickstart = section('README.md', 'Quickstart');
const steps = section('docs/firestore.md', 'Run the quickstart on Google Cloud');

/** Terraform's simulated provider does not see what the quickstart creates in the emulator. */
const existing = [
  { type: 'google_pubsub_topic', values: { project: projectId, name: 'orders' } },
  {
    type: 'google_pubsub_subscription',
    values: {
      project: projectId,
      name: 'tracking',
      topic: `projects/${projectId}/topics/orders`,
      enable_message_ordering: true,
    },
  },
];

test("the guide's steps set up an empty project with the documented roles, and Terraform takes over", {
  timeout: 600_000,
}, async () => {
  const [project, service] = [await emptyProject({ projectId, existing }), installedFolder()];
  const { emulator, standIns } = project;
  // No variable names an emulator, so the programs use TLS and credentials as on Google Cloud.
  const front = await startCloudFront(emulator, { projectId });
  onTestFinished(front.close);
  const grants = ['indexAdmin', 'datastore.user', 'pubsub.editor'].map((name) => ({
    role: steps.inline(name),
  }));
  const account = await front.account('developer@example.com', grants);
  const env = {
    ...account,
    // A terminal inherits this variable, which replaces the certificates that gRPC trusts.
    GRPC_DEFAULT_SSL_ROOTS_FILE_PATH: account.NODE_EXTRA_CA_CERTS,
    METADATA_SERVER_DETECTION: 'assume-present',
  };
  const { run, attempt, save } = await openTerminal(service, { env, standIns });
  await save(
    'quickstart.mjs',
    quickstart.block('js').replace(/connect\(.*\)/, steps.inline('connect(')),
  );

  expect(await run(steps.block('sh', 'migrate'))).toContain('the database was updated');
  expect(await run(steps.command('quickstart.mjs'))).toBe(`${quickstart.block('text')}\n`);
  expect(emulator.pubsub.backlog(`projects/${projectId}/subscriptions/tracking`)).toBe(0);
  expect(await run(steps.command('doctor'))).toMatch(
    /9 TTL policies.*nothing is wrong with what was checked\n$/s,
  );
  expect(emulator.permissionsDenied()).toEqual([]);

  await run(section('docs/deploying.md', 'Prepare the project').block('sh'));
  await project.applyHcl(
    service.folder,
    section('docs/firestore.md', 'Move on to Terraform').block('hcl'),
  );
  // Terraform must create no Firestore resource, because Google Cloud would reject a database or
  // index that already exists.
  expect(
    project.stage.cloud.all().filter(({ type }) => type.startsWith('google_firestore')),
  ).toEqual([]);

  const field = `projects/${projectId}/databases/(default)/collectionGroups/ptk-dedup/fields/expireAt`;
  await restApi(`${emulator.firestore.address}/v1`)('PATCH', `${field}?updateMask=ttlConfig`, {});
  const { output } = await attempt(steps.command('quickstart.mjs'));
  const [, fix = ''] = /TTL policies are missing .* ptk-dedup: `([^`]+)`/.exec(output) ?? [];
  expect((await run(fix)).match(/^creating .*/gm), output).toEqual([
    'creating the TTL policy of ptk-dedup on expireAt',
  ]);
});
