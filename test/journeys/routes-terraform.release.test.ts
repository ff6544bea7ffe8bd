import { expect, onTestFinished, test } from 'vitest';
import { freePort } from '../../tools/scripts/servers/processes.ts';
import { searchSize } from '../support/runner/seed.ts';
import { existingSecret, projectId } from '../terraform/cases.ts';
import { serveAgentGrants } from '../terraform/hooks/agent-grants.ts';
import type { Stage } from '../terraform/hooks/stage.ts';
import { emptyProject } from './support/empty-project.ts';
import { installedFolder } from './support/folders.ts';
import { delayFunction, openGuide, readme } from './support/routes/guide.ts';
import { expectGuaranteesUnderFaults, journeyMs } from './support/routes/traffic.ts';

/** Calls every job once a minute, as Cloud Scheduler does. A call can fail during the kill. */
function startScheduler({ cloud, fire }: Stage): void {
  const jobs = cloud.all('google_cloud_scheduler_job').map(({ values }) => String(values.name));
  const timer = setInterval(() => Promise.allSettled(jobs.map(fire)), 60_000);
  onTestFinished(() => clearInterval(timer));
}

test.each(searchSize({ usual: ['Firestore'], search: ['Firestore', 'Postgres'] }))(
  "on %s, the guide's Terraform delivers once, in order and never early, and doctor finds no problem",
  { timeout: journeyMs },
  async (database) => {
    const project = await emptyProject({
      projectId,
      container: () => undefined,
      ...(database === 'Postgres' && { cloudSql: 'PRIMARY', existing: [existingSecret] }),
    });
    const { stage } = project;
    const postgres = stage.cloudSql?.postgres;
    const sinkPort = await freePort();
    const { guide, terminal, startService } = await openGuide(
      sinkPort,
      { 'my-project': projectId },
      installedFolder(),
      project,
      { env: { DATABASE_URL: postgres?.url } },
    );

    const deploy = guide('Deploy with Terraform');
    expect(deploy.block('hcl')).toContain(readme.block('hcl').replace(/^routes = { (.*) }$/, '$1'));
    const withoutRelay = guide('Leave out the relay').block('hcl').replace(/ }$/, ',');
    const inputs = [
      delayFunction.block('hcl').replace('features = {', withoutRelay),
      postgres ? guide('Use Postgres').block('hcl') : '',
    ];
    await terminal.save(
      'main.tf',
      deploy.block('hcl').replace('  routes =', `${inputs.join('\n')}\n$&`),
    );
    expect(await terminal.run(deploy.block('sh'))).not.toContain('Warning');
    const [channel] = stage.cloud.all('google_monitoring_notification_channel');
    const notified = stage.cloud
      .all('google_monitoring_alert_policy')
      .map(({ values }) => String(values.notification_channels));
    expect(new Set(notified)).toEqual(new Set([channel?.values.id]));
    await serveAgentGrants(stage);
    startScheduler(stage);
    stage.serve('billing', sinkPort);

    const service = await startService();
    await terminal.run(guide('Check the deployment').command('publish.py'));
    await service.expectPrintedOutput();
    await service.stop();

    await expectGuaranteesUnderFaults({
      terminal,
      sinkPort,
      env: { ...stage.env, GOOGLE_CLOUD_PROJECT: projectId, FIRESTORE_DATABASE: 'pubsub-toolkit' },
      database: postgres?.database,
      killAndRestart: () =>
        Promise.all(['ptk-route-billing', 'ptk-route-refunds'].map((name) => stage.restart(name))),
    });
    const report = await terminal.run(guide('Check the deployment').command('doctor'));
    for (const route of ['billing', 'refunds']) expect(report).toContain(`route-${route}`);
  },
);
