import { spawnSync } from 'node:child_process';
import { expect, onTestFinished, test } from 'vitest';
import { needPrometheus, temporaryYaml } from '../support/servers/prometheus.ts';
import { projectId } from './cases.ts';
import { deploymentOf } from './deployment.ts';
import { startProvider } from './provider/server.ts';
import { blockOf, textOf, worldOf } from './rules/world.ts';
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

  const policies = worldOf(await deployment.state(), []).all('google_monitoring_alert_policy');
  const rules = policies.map(({ values }) => {
    const condition = blockOf(values, 'conditions') ?? {};
    const expr = textOf(blockOf(condition, 'condition_prometheus_query_language')?.query);
    return { alert: condition.display_name, expr };
  });
  const series = [
    'ptk_outbox_pending{database="other"}',
    'ptk_outbox_oldest_age_seconds{database="pubsub-toolkit"}',
    'ptk_subscription_blocked{database="pubsub-toolkit",subscription="crm.v2"}',
    'ptk_subscription_dead_letters{database="pubsub-toolkit"}',
    'ptk_subscription_oldest_wait_seconds{database="pubsub-toolkit",subscription="crm-v2"}',
    'ptk_subscription_paused_seconds{database="other",subscription="crm.v2"}',
  ];
  const firing = ['PtkBlockedStreams', 'PtkDeadLetters', 'PtkGaugesAbsent', 'PtkOldOutbox'];
  const file = temporaryYaml({
    rule_files: [temporaryYaml({ groups: [{ name: 'policies', rules }] })],
    tests: [
      {
        interval: '1m',
        input_series: series.map((series) => ({ series, values: '100000x5' })),
        promql_expr_test: [
          {
            expr: 'count by (alertname) (ALERTS)',
            eval_time: '2m',
            exp_samples: firing.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 })),
          },
        ],
      },
    ],
  });
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], {
    encoding: 'utf8',
  });
  expect(status, stdout + stderr).toBe(0);
});
