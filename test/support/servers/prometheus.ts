import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished } from 'vitest';
import { findProgram } from '../../../tools/scripts/servers/find-program.ts';
import { freePort, runProgram } from '../../../tools/scripts/servers/processes.ts';
import { until } from '../time/until.ts';

export const rulesFile = fileURLToPath(
  new URL('../../../terraform/prometheus-rules.yml', import.meta.url),
);

/** Older releases of Debian have `promtool` in the package `prometheus`. */
export function needPrometheus(): void {
  if (!findProgram('prometheus') || !findProgram('promtool'))
    throw new Error(
      'This test needs Prometheus and promtool: install Debian’s package prometheus.',
    );
}

/** Writes a file that is removed after the test. JSON is valid YAML. */
export function temporaryYaml(content: object): string {
  const folder = mkdtempSync(join(tmpdir(), 'ptk-prometheus-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const path = join(folder, 'settings.yml');
  writeFileSync(path, JSON.stringify(content));
  return path;
}

/**
 * Rewrites a Prometheus series `ptk_a_b{…}` to the dotted name `ptk.a.b` that Google's OTLP
 * endpoint gives it.
 */
export const withDots = (series: string) =>
  series.replace(/^ptk_([a-z]+)_(\w+)\{/, '{__name__="ptk.$1.$2",');

export type AlertCase = {
  /** The values of each time series, one per minute, in promtool's notation. */
  readonly series: Readonly<Record<string, string>>;
  /** The alerts that are firing, by minute. */
  readonly firing: Readonly<Record<number, readonly string[]>>;
};

/** Lets promtool evaluate a file of rules. */
export function expectAlerts(rules: string, { series, firing }: AlertCase): void {
  needPrometheus();
  const file = temporaryYaml({
    rule_files: [rules],
    tests: [
      {
        interval: '1m',
        input_series: Object.entries(series).map(([series, values]) => ({
          series,
          values: values.trim(),
        })),
        promql_expr_test: Object.entries(firing).map(([minute, names]) => ({
          expr: 'group by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: `${minute}m`,
          exp_samples: names.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 })),
        })),
      },
    ],
  });
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], {
    encoding: 'utf8',
  });
  expect(status, stdout + stderr).toBe(0);
}

type Labels = Readonly<Record<string, string>>;

/** A Prometheus with the shipped rules, which scrapes loopback ports until the test ends. */
export async function startPrometheus(ports: readonly number[]) {
  needPrometheus();
  const settings = temporaryYaml({
    global: { scrape_interval: '1s', evaluation_interval: '1s' },
    rule_files: [rulesFile],
    scrape_configs: [
      { job_name: 'shop', static_configs: [{ targets: ports.map((port) => `127.0.0.1:${port}`) }] },
    ],
  });
  const address = `127.0.0.1:${await freePort()}`;
  const isReady = () =>
    fetch(`http://${address}/-/ready`).then(
      ({ ok }) => ok,
      () => false,
    );
  const { kill } = await runProgram({
    name: 'prometheus',
    command: 'prometheus',
    args: [
      `--config.file=${settings}`,
      `--storage.tsdb.path=${settings}.data`,
      `--web.listen-address=${address}`,
    ],
    env: {},
    untilReady: () => until('Prometheus is ready', isReady),
  });
  onTestFinished(kill);
  return {
    async query(expression: string): Promise<{ labels: Labels; value: number }[]> {
      const url = `http://${address}/api/v1/query?query=${encodeURIComponent(expression)}`;
      const { data } = (await (await fetch(url)).json()) as {
        data: { result: { metric: Labels; value: [number, string] }[] };
      };
      return data.result.map(({ metric, value }) => ({ labels: metric, value: Number(value[1]) }));
    },
  };
}
