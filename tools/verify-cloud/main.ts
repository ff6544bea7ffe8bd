// Deploys the toolkit to a Google Cloud project, checks it, and removes it. See README.md.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { checksOf } from './checks.ts';
import { cleanupOf } from './cleanup.ts';
import { confirm } from './confirm.ts';
import { asksForHelp, help, optionsOf } from './decide-options.ts';
import { announcementOf, appEngineInputOf, listOf, Refusal } from './decide-project.ts';
import { exitCodes, outcomeOf, renderReport } from './decide-report.ts';
import { openDeployment } from './deployment.ts';
import { cliPath } from './doctor.ts';
import { watchInterrupts } from './interrupts.ts';
import { runProgram, textOf } from './programs.ts';
import { openProject } from './project.ts';
import { runSteps } from './steps.ts';

const repository = join(import.meta.dirname, '..', '..');
const reportFile = join(repository, 'verify-cloud-report.md');
const builtFiles = [cliPath, 'dist/deploy/functions.zip', 'dist/deploy/appengine.zip'];
const shell = process.env;
const print = (line: string) => console.log(line);

async function toolkitVersion(): Promise<string> {
  const { version } = JSON.parse(readFileSync(join(repository, 'package.json'), 'utf8'));
  const args = ['describe', '--always', '--dirty'];
  const git = await runProgram('git', args, { env: shell, cwd: repository }).catch(() => undefined);
  return git?.code === 0 ? `${version} (${git.stdout.trim()})` : version;
}

/** Changes nothing in the project. @throws Error if the run must not start */
async function inspectAndConfirm() {
  const options = optionsOf(process.argv.slice(2), shell);
  const { projectId, region } = options;
  if (!builtFiles.every((file) => existsSync(join(repository, file))))
    throw new Refusal('The toolkit is not built. Run npm run build.');
  const deployment = openDeployment(repository, projectId, shell, print);
  deployment.lock();
  if (deployment.hasResources())
    throw new Refusal(
      `An earlier run has not finished its cleanup. Run:\n  ${deployment.cleanupCommand}`,
    );

  print(`Inspecting the project ${projectId}.`);
  const project = openProject(projectId, shell);
  const versions = {
    Toolkit: await toolkitVersion(),
    'Node.js': `${process.version} on ${process.platform} ${process.arch}`,
    gcloud: await project.gcloudVersion(),
    Terraform: (await deployment.versions()).terraform,
  };
  const projectNumber = await project.number();
  const existing = await project.toolkitResources();
  if (existing.length > 0)
    throw new Refusal(
      `The project already has resources of the toolkit. Use a new project.\n${listOf(existing)}`,
    );
  const appEngine = appEngineInputOf(await project.appEngine(), region);

  print(`\n${announcementOf(projectId, region, appEngine)}\n`);
  const emulators = Object.keys(shell).filter(
    (name) => name.endsWith('_EMULATOR_HOST') && shell[name],
  );
  if (emulators.length > 0)
    print(`Warning: doctor will check emulators, because the shell sets ${emulators.join(', ')}.`);
  if (!options.isConfirmed) await confirm(projectId);
  const facts = {
    Region: region,
    'App Engine': `${appEngine.create ? 'new' : 'existing'} application in ${appEngine.location}`,
    Emulators: emulators.join(', ') || 'none',
  };
  return { ...options, deployment, projectNumber, appEngine, versions, facts };
}

async function verify(confirmed: Awaited<ReturnType<typeof inspectAndConfirm>>): Promise<number> {
  const { projectId, projectNumber, region, deployment, appEngine, waitMs, pauseMs } = confirmed;
  const startedAt = new Date();
  const run = Math.floor(startedAt.getTime() / 1_000);
  const inputs = { project_id: projectId, region, run, app_engine: appEngine };
  const interrupts = watchInterrupts(print);
  const partsFor = (signal: AbortSignal) => {
    const project = openProject(projectId, shell, signal);
    return { repository, shell, project, deployment, inputs, waitMs, pauseMs, signal };
  };
  print(`If this process is killed, clean up with:\n  ${deployment.cleanupCommand}\n`);

  const checks = await runSteps(checksOf(partsFor(interrupts.checks)), interrupts.checks, print);
  const cleanup = await runSteps(
    cleanupOf(partsFor(interrupts.cleanup)),
    interrupts.cleanup,
    print,
  );

  const steps = [...checks, ...cleanup];
  const provider = await deployment.versions().then((found) => found.provider, textOf);
  const facts = {
    ...confirmed.versions,
    'Google provider': provider,
    Started: startedAt.toISOString(),
    ...confirmed.facts,
  };
  const secrets = {
    PROJECT_ID: projectId,
    PROJECT_NUMBER: projectNumber,
    REPOSITORY: repository,
    HOME: homedir(),
  };
  writeFileSync(reportFile, renderReport({ facts, steps }, secrets));
  const outcome = outcomeOf(steps);
  print(`\nResult: ${outcome}. The report is in ${reportFile}.`);
  print('Please read the report, and send it with the issue template "Cloud verification report".');

  if (cleanup.some(({ name, status }) => name === 'destroy' && status === 'passed'))
    deployment.removeFolder();
  else if (deployment.hasResources())
    print(
      `\nResources remain, and the Terraform state is kept. To finish the cleanup, run:\n  ${deployment.cleanupCommand}`,
    );
  return exitCodes[outcome];
}

function refuse(error: unknown): number {
  console.error(`${textOf(error)}\nNothing was changed.`);
  return exitCodes.refused;
}

if (asksForHelp(process.argv.slice(2))) print(help);
else process.exitCode = await inspectAndConfirm().then(verify, refuse);
