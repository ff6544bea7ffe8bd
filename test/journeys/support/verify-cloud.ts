import { cpSync, existsSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { projectId } from '../../terraform/cases.ts';
import { serveAgentGrants } from '../../terraform/hooks/agent-grants.ts';
import type { StageOptions } from '../../terraform/hooks/stage.ts';
import { objectsOf } from '../../terraform/provider/values.ts';
import { type Edit, plant } from '../../terraform/workspace.ts';
import { emptyProject } from './empty-project.ts';
import type { StandIn } from './stand-ins.ts';
import { emptyFolder, openTerminal } from './terminal.ts';

const repository = join(import.meta.dirname, '../../..');

export const timeout = 900_000;
export const command = `npm run verify:cloud -- --project ${projectId}`;

type Options = Pick<StageOptions, 'existing' | 'beforeFunction'> & {
  /**
   * Deliberate mistakes to insert into the copied files. Paths are relative to the repository's
   * root.
   */
  readonly edits?: readonly Edit[];
  readonly waitSeconds?: number;
};

/**
 * Copies the `verify:cloud` script and the Terraform modules, and opens a terminal on an empty
 * project.
 */
export async function openVerification({
  edits = [],
  waitSeconds = 120,
  ...options
}: Options = {}) {
  const folder = emptyFolder();
  for (const path of ['package.json', 'terraform', 'tools/verify-cloud'])
    cpSync(join(repository, path), join(folder, path), { recursive: true });
  symlinkSync(join(repository, 'dist'), join(folder, 'dist'));
  plant(folder, edits);

  // The deployed test service uses the plain Node.js image, so its declared arguments can run
  // locally as they are.
  function container() {
    const [service] = project.stage.cloud.all('google_cloud_run_v2_service');
    const [declared] = objectsOf(objectsOf(service?.values.template)[0]?.containers);
    const [script = '', ...args] = [declared?.args].flat().map(String);
    return { script, args, cwd: folder, env: { HOST: '127.0.0.1' } };
  }
  const project: Awaited<ReturnType<typeof emptyProject>> = await emptyProject({
    projectId,
    container,
    ...options,
  });
  const { stage } = project;
  const gcloud: StandIn = async (args, env) => {
    // Makes the service agent's grants visible at the script's first publish, which comes after the
    // apply and before `doctor` reads them.
    if (args.includes('--message=first')) await serveAgentGrants(stage);
    return project.standIns.gcloud(args, env);
  };
  const terminal = await openTerminal(project, {
    folder,
    standIns: { gcloud },
    env: { VERIFY_WAIT_SECONDS: String(waitSeconds) },
  });
  const reportFile = join(folder, 'verify-cloud-report.md');
  const report = () => readFileSync(reportFile, 'utf8');
  const hasState = () => existsSync(join(folder, '.verify-cloud', projectId));

  return {
    stage,
    terminal,
    report,
    hasReport: () => existsSync(reportFile),
    hasState,
    /** The steps of the report that have this result. */
    steps: (status: string) =>
      [...report().matchAll(new RegExp(`^\\| (.+) \\| ${status} \\|`, 'gm'))].map(
        ([, name]) => name,
      ),
    expectNothingLeft() {
      const { pubsub } = stage.emulator;
      expect([...stage.cloud.all(), ...pubsub.topics(), ...pubsub.subscriptions()]).toEqual([]);
      const announced = /^google_(project_service|app_engine_(application|standard_app_version))$/;
      const kept = stage.cloud.outside().filter(({ type }) => !announced.test(type));
      expect(kept).toHaveLength(
        options.existing?.filter(({ type }) => !announced.test(type)).length ?? 0,
      );
    },
  };
}

/** Runs the script on a deployment with a fault, which must fail exactly these steps. */
export async function expectFailure(options: Options, steps: readonly string[], error: RegExp) {
  const run = await openVerification(options);
  const { code, output } = await run.terminal.attempt(`${command} --yes`);
  expect(code, output).toBe(1);
  console.log(run.report());
  expect(run.steps('failed')).toEqual(steps);
  expect(run.report()).toMatch(error);
  expect(run.report()).not.toContain(projectId);
  expect(run.hasState()).toBe(false);
  run.expectNothingLeft();
}
