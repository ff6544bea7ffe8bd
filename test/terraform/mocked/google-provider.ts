import { globSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { runProgram } from '../../../tools/scripts/servers/processes.ts';
import { endNotRun } from '../../support/runner/not-run.ts';
import { until } from '../../support/time/until.ts';
import { type Provider, startProvider } from '../provider/server.ts';
import { goSettings } from '../terraform.ts';

const programs = 'registry.terraform.io/hashicorp/google/*/*/terraform-provider-google*';

/** conda-forge installs the provider in a filesystem mirror, `plugins/`, beside its `bin/`. */
const [installed] = (process.env.PATH ?? '').split(delimiter).flatMap((directory) => {
  const mirror = join(directory, '../plugins');
  return globSync(programs, { cwd: mirror }).map((path) => ({
    mirror,
    program: join(mirror, path),
    version: path.split('/')[3],
  }));
});

/** Ends the calling test as skipped if Google's provider is not installed. */
export const needGoogleProvider = () =>
  installed ?? endNotRun("need Google's Terraform provider (run .ci/install release)");

export const providerName = installed
  ? `Google's provider ${installed.version}`
  : 'the simulated provider';

/**
 * Starts Google's provider if it is installed, and otherwise the simulated provider. Use it only for
 * `validate` and for tests with `mock_provider`: neither configures a provider, so Google's provider
 * looks for no credentials and calls no API.
 *
 * @param folder a temporary folder for the provider's socket
 */
export async function startValidatingProvider(
  folder: string,
): Promise<Pick<Provider, 'env' | 'close'>> {
  console.log(`Terraform uses ${providerName}.`);
  if (!installed) return startProvider();
  let address = '';
  // With -debug, one process serves every command. Otherwise Terraform starts the provider several
  // times for each run block.
  const { kill } = await runProgram({
    name: 'terraform-provider-google',
    command: installed.program,
    args: ['-debug'],
    env: { ...goSettings, TMPDIR: folder, TF_LOG_SDK: 'off', TF_LOG_PROVIDER_GOOGLE: 'off' },
    onLine(line) {
      address ||= /TF_REATTACH_PROVIDERS='(.+)'/.exec(line)?.[1] ?? '';
    },
    untilReady: () => until('the provider has printed its address', () => address !== ''),
  });
  return { env: { TF_REATTACH_PROVIDERS: address }, close: kill };
}
