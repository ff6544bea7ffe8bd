import { globSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { type ProgramPlan, runProgram } from '../../../tools/scripts/servers/processes.ts';
import { endNotRun } from '../../support/runner/not-run.ts';
import { until } from '../../support/time/until.ts';
import { type Provider, startProvider } from '../provider/server.ts';
import { findUnshareArguments } from '../real/namespace.ts';
import { goSettings } from '../terraform.ts';

const programs = 'registry.terraform.io/hashicorp/google/*/*/terraform-provider-google*';

/** conda-forge installs the provider in a filesystem mirror, `plugins/`, beside its `bin/`. */
export const [installedProvider] = (process.env.PATH ?? '')
  .split(delimiter)
  .flatMap((directory) => {
    const mirror = join(directory, '../plugins');
    return globSync(programs, { cwd: mirror }).map((path) => ({
      mirror,
      program: join(mirror, path),
      version: path.split('/')[3],
    }));
  });

export const missingProvider = "need Google's Terraform provider (run .ci/install release)";

/** Ends the calling test as skipped if Google's provider is not installed. */
export const needGoogleProvider = () => installedProvider ?? endNotRun(missingProvider);

export const providerName = installedProvider
  ? `Google's provider ${installedProvider.version}`
  : 'the simulated provider';

/**
 * Starts Google's provider if it is installed, and otherwise the simulated provider. Use it only for
 * `validate` and for tests with `mock_provider`: neither configures a provider, so Google's provider
 * looks for no credentials and calls no API. It still runs in a network namespace where the machine
 * can create one.
 *
 * @param folder a temporary folder for the provider's socket
 */
export async function startValidatingProvider(
  folder: string,
): Promise<Pick<Provider, 'env' | 'close'>> {
  console.log(`Terraform uses ${providerName}.`);
  if (!installedProvider) return startProvider();
  const { program } = installedProvider;
  const isolating = findUnshareArguments();
  const plan = isolating
    ? { command: 'unshare', args: [...isolating, program, '-debug'] }
    : { command: program, args: ['-debug'] };
  return serveProvider(folder, { ...plan, env: {} });
}

/**
 * Runs a command that starts Google's provider with `-debug`. One process then serves every
 * Terraform command. Otherwise Terraform starts the provider several times for each run block.
 *
 * @param folder a temporary folder for the provider's socket
 */
export async function serveProvider(
  folder: string,
  { env, ...program }: Pick<ProgramPlan, 'command' | 'args' | 'cwd' | 'env'>,
): Promise<Pick<Provider, 'env' | 'close'>> {
  let address = '';
  const { kill } = await runProgram({
    name: 'terraform-provider-google',
    ...program,
    env: {
      ...goSettings,
      TMPDIR: folder,
      TF_LOG_SDK: 'off',
      TF_LOG_PROVIDER_GOOGLE: 'off',
      ...env,
    },
    onLine(line) {
      address ||= /TF_REATTACH_PROVIDERS='(.+)'/.exec(line)?.[1] ?? '';
    },
    untilReady: () => until('the provider has printed its address', () => address !== ''),
  });
  return { env: { TF_REATTACH_PROVIDERS: address }, close: kill };
}
