import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { runInProcess } from '../support/processes/command.ts';
import { applied } from './applied.ts';
import { projectId } from './cases.ts';
import { serveAgentGrants } from './hooks/agent-grants.ts';
import { needTerraform } from './terraform-needed.ts';

type Report = {
  readonly findings: readonly unknown[];
  readonly steps?: readonly {
    readonly name: string;
    readonly status: string;
    readonly notChecked: readonly { readonly why: string }[];
  }[];
};

const probes = ['once', 'in order', 'transaction', 'delay', 'cancel', 'dead letter'];
const onDatabase = ['indexes', 'TTL and exemptions'];

/**
 * Runs `doctor`, and returns its exit code, its findings and the results of its database checks and
 * probes. A check that `doctor` reports as not applicable is left out.
 */
async function doctor(env: Readonly<Record<string, string>>, ...flags: readonly string[]) {
  const [code, stdout] = await runInProcess(['doctor', '--json', ...flags], env);
  const { findings, steps = [] }: Report = JSON.parse(stdout).doctor;
  const applicable = steps.filter(
    ({ name, notChecked }) =>
      [...onDatabase, ...probes].includes(name) && !notChecked[0]?.why.startsWith('not applicable'),
  );
  return {
    code,
    findings,
    passed: applicable.map(({ name, status }) => (status === 'ok' ? name : `${name}: ${status}`)),
  };
}

const deployments = [
  {
    name: 'dedup',
    own: 'dedup',
    inputs: { features: { observability: false } },
    passed: [...onDatabase, 'once', 'dead letter'],
  },
  { name: 'dedup on Redis', own: 'dedup', inputs: { dedup_backend: 'redis' }, passed: [] },
  {
    name: 'fifo',
    own: 'fifo',
    inputs: { features: { dedup: false, fifo: true, observability: false } },
    passed: [...onDatabase, 'once', 'in order', 'transaction', 'dead letter'],
  },
  {
    name: 'routes',
    own: 'route-mail',
    inputs: {
      features: { observability: false },
      routes: {
        billing: { topic: 'orders', url: 'https://127.0.0.1:1/billing' },
        mail: { topic: 'orders', url: 'https://127.0.0.1:1/mail', timeout_seconds: 120 },
      },
    },
    passed: [...onDatabase, 'once', 'in order', 'transaction', 'dead letter'],
  },
  {
    name: 'handler-less delay',
    own: 'delay',
    inputs: {
      features: { dedup: false, delay: true, observability: false },
      delay: { mode: 'handler-less' },
    },
    passed: [...onDatabase, 'once', 'in order', 'transaction', 'dead letter'],
  },
];

test.each(deployments)(
  'doctor passes on the root module with only $name',
  { timeout: 600_000 },
  async ({ name, own, inputs, passed }) => {
    const { stage, outputs, close } = await applied(needTerraform(), {
      name,
      folder: '.',
      variables: { project_id: projectId, ...inputs },
    });
    onTestFinished(close);
    await serveAgentGrants(stage);
    const folder = mkdtempSync(join(tmpdir(), 'ptk-doctor-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const file = join(folder, 'outputs.json');
    writeFileSync(
      file,
      JSON.stringify(
        Object.fromEntries(Object.entries(outputs).map(([output, value]) => [output, { value }])),
      ),
    );
    const variables = await stage.environment(Object(outputs.environment)[own]);

    const [live, plain] = [
      { code: 0, findings: [], passed },
      { code: 0, findings: [], passed: [] },
    ];
    expect.soft(await doctor(stage.env, '--live', '--terraform', file)).toEqual(live);
    expect.soft(await doctor(variables, '--live')).toEqual(live);
    expect.soft(await doctor(stage.env, '--terraform', file)).toEqual(plain);
    expect.soft(await doctor(variables)).toEqual(plain);
  },
);
