import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { freePort, run, untilAnswers } from '../../../tools/scripts/servers/processes.ts';
import { runInProcess } from '../../support/processes/command.ts';
import { type Applied, applied } from '../applied.ts';
import { type Case, existingPostgres, projectId } from '../cases.ts';
import type { Stage } from '../hooks/stage.ts';
import { needTerraform } from '../terraform-needed.ts';
import type { Edit } from '../workspace.ts';

type Environment = Readonly<Record<string, string>>;
type Line = Readonly<Record<string, unknown>>;

const script = join(import.meta.dirname, 'service.ts');

/** Applies an example until the test ends. `service.ts` is the image of its Cloud Run service. */
export async function appliedExample(
  name: string,
  edits: readonly Edit[] = [],
  more: Partial<Case> = {},
): Promise<Applied> {
  const variables = { project_id: projectId, ...existingPostgres };
  const example = { name, folder: `examples/${name}`, variables, ...more };
  const deployed = await applied(needTerraform(), example, {
    edits,
    container: () => ({ script, args: ['push', 'shipping', 'orders'] }),
  });
  onTestFinished(deployed.close);
  return deployed;
}

/**
 * Applies only `modules/library`, until the test ends. The returned `env` makes a process run as
 * the service account that the module creates.
 */
export async function appliedModule(more: Partial<Case>, edits: readonly Edit[] = []) {
  const variables = {
    project_id: projectId,
    name: 'shop',
    queues: { count: 0 },
    ...more.variables,
  };
  const library = { name: 'library', folder: 'modules/library', ...more, variables };
  const { stage, outputs, close } = await applied(needTerraform(), library, { edits });
  onTestFinished(close);
  return { stage, env: await stage.environment(outputs.environment, outputs.service_account) };
}

/** Runs `service.ts` as a process that pulls, until the test ends. */
export async function startWorker(env: Environment, subscription: string, topic: string) {
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  const lines: Line[] = [];
  const { kill } = await run({
    name: subscription,
    script,
    args: ['pull', subscription, topic],
    env: { ...env, PORT: String(port) },
    untilReady: () => untilAnswers(url),
    onLine: (line) => lines.push(JSON.parse(line)),
  });
  onTestFinished(kill);
  return { url, lines };
}

/**
 * Makes the service at `url` publish its test messages, while the emulator duplicates and reorders
 * deliveries.
 */
export async function place(
  { emulator }: Stage,
  url: string,
  headers: Environment = {},
): Promise<void> {
  emulator.faults.replace([
    { kind: 'duplicate', probability: 0.3 },
    { kind: 'reorder', probability: 0.3, delayMs: 500 },
  ]);
  const response = await fetch(`${url}/place`, { method: 'POST', headers });
  expect([response.status, await response.text()]).toEqual([200, '']);
}

/**
 * Waits until a subscription has handled the test messages. Expects that each ran once, that the
 * stream ran in order, that no delayed message was early, and that the dead letter reached its
 * topic.
 */
export async function expectHandled(
  { emulator }: Stage,
  name: string,
  subscription: string,
  lines: () => readonly Line[],
): Promise<void> {
  const handled = () =>
    lines().flatMap((line) => (typeof line.handled === 'string' ? [line.handled] : []));
  const backlogOf = (short: string) =>
    emulator.pubsub.backlog(`projects/${projectId}/subscriptions/${short}`);
  const progress = () => [
    new Set(handled()).size,
    backlogOf(subscription),
    backlogOf(`${name}-dead-letter`) > 0,
  ];
  await expect.poll(progress).toEqual([6, 0, true]);
  expect(handled().toSorted()).toEqual(['first', 'flaky', 'later', 'second', 'third', 'twice']);
  expect(handled().filter((one) => /first|second|third/.test(one))).toEqual([
    'first',
    'second',
    'third',
  ]);
  expect(lines().filter(({ isEarly }) => isEarly)).toEqual([]);
}

const probes = ['once', 'in order', 'transaction', 'delay', 'cancel', 'dead letter'];

export async function liveDoctor(env: Environment, ...flags: readonly string[]) {
  const [code, stdout] = await runInProcess(['doctor', '--live', '--json', ...flags], env);
  const { findings, notChecked }: Record<'findings' | 'notChecked', readonly Line[]> =
    JSON.parse(stdout).doctor;
  return { code, findings, notChecked };
}

/** Runs `doctor --live`, and expects no finding. @returns the probes that it did not send */
export async function skippedByDoctor(
  env: Environment,
  ...flags: readonly string[]
): Promise<readonly string[]> {
  const { code, findings, notChecked } = await liveDoctor(env, ...flags);
  expect([findings, code]).toEqual([[], 0]);
  return probes.filter((probe) => notChecked.some(({ what }) => what === probe));
}

/**
 * Makes the `shop` service publish the test messages, and expects that its own push subscription
 * handles them.
 */
export async function trafficOfShop(
  { stage }: Applied,
  { PUSH_AUDIENCE: audience = '', PUSH_ACCOUNT: email = '' },
) {
  await place(stage, audience, {
    authorization: `Bearer ${await stage.emulator.identity.token({ audience, email })}`,
  });
  await expectHandled(stage, 'shop', 'shipping', () => stage.log);
}

export function environmentOf({ stage, outputs }: Applied, name: string) {
  return stage.environment(
    Object(outputs.environments)[name],
    Object(outputs.service_accounts)[name],
  );
}
