import { expect, onTestFinished, test } from 'vitest';
import { expectAlerts, needPrometheus, withDots } from '../support/servers/prometheus.ts';
import { projectId } from './cases.ts';
import { deploymentOf } from './deployment.ts';
import { rulesFileOf } from './policy-rules.ts';
import { startProvider } from './provider/server.ts';
import { worldOf } from './rules/world.ts';
import { needTerraform } from './terraform-needed.ts';
import { copyOf, treeOfRepository } from './workspace.ts';

const withAlerts = {
  name: 'library with alerts',
  folder: 'modules/library',
  variables: {
    project_id: projectId,
    name: 'shop',
    queues: { count: 0 },
    topics: { orders: {} },
    subscriptions: { 'crm.v2': { topic: 'orders' } },
    alerts: {},
  },
};

test('the alert policies apply, and their queries find only the service’s own gauges', {
  timeout: 600_000,
}, async () => {
  needPrometheus();
  const [workspace, provider] = [copyOf(treeOfRepository), await startProvider()];
  onTestFinished(() => provider.close().finally(workspace.remove));
  const deployment = deploymentOf(needTerraform(), workspace.root, withAlerts, provider);
  expect([await deployment.init(), await deployment.apply(), await deployment.changes()]).toEqual([
    [],
    [],
    [],
  ]);

  const world = worldOf(await deployment.state(), []);
  expect(world.all('google_project_service').map(({ values }) => values.service)).toContain(
    'telemetry.googleapis.com',
  );
  expect(world.all('google_project_iam_member').map(({ values }) => values.role)).toEqual(
    expect.arrayContaining([
      'roles/monitoring.metricWriter',
      'roles/serviceusage.serviceUsageConsumer',
    ]),
  );
  const rules = rulesFileOf(world.all('google_monitoring_alert_policy'));
  const series = [
    'ptk_outbox_pending{database="other"}',
    'ptk_outbox_oldest_age_seconds{database="pubsub-toolkit"}',
    'ptk_subscription_blocked{database="pubsub-toolkit",subscription="crm.v2"}',
    'ptk_subscription_dead_letters{database="pubsub-toolkit"}',
    'ptk_subscription_oldest_wait_seconds{database="pubsub-toolkit",subscription="crm-v2"}',
    'ptk_subscription_paused_seconds{database="other",subscription="crm.v2"}',
  ];
  const firing = ['PtkBlockedStreams', 'PtkDeadLetters', 'PtkGaugesAbsent', 'PtkOldOutbox'];
  for (const names of [series, series.map(withDots)])
    expectAlerts(rules, {
      series: Object.fromEntries(names.map((name) => [name, '100000x5'])),
      firing: { 2: firing },
    });
});
