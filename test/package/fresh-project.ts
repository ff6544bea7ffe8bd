import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { promisify } from 'node:util';

/** The time limit of an installation or a build. It is so long that only a hang reaches it. */
export const installMs = 900_000;

/**
 * The environment for a package manager. It keeps this machine's npm registry, proxy and
 * certificates, and omits the settings of this test run and of the developer's own cloud project
 * and database.
 */
export function machineVariables() {
  const excluded =
    /^(npm_|VITEST|NODE_(ENV|OPTIONS|PATH)$|FORCE_COLOR$|GOOGLE_|CLOUDSDK_|TF_|PG|REDIS_URL$|\w+_EMULATOR_HOST$)/;
  const network = /^npm_config_(registry|userconfig|globalconfig|cafile|strict_ssl|\w*proxy)$/;
  const inherited = Object.entries(process.env).filter(
    ([name]) => network.test(name) || !excluded.test(name),
  );
  const PATH = [dirname(process.execPath), process.env.PATH].join(delimiter);
  return { ...Object.fromEntries(inherited), PATH };
}

/** An empty project outside of the repository, for packages from the npm registry. */
export function freshProject() {
  const folder = mkdtempSync(join(tmpdir(), 'fresh-'));
  writeFileSync(join(folder, 'package.json'), '{ "private": true, "type": "module" }');

  /**
   * Runs a command in the project, and returns its output. If the command fails, the error contains
   * all its output.
   */
  const run = ([command = '', ...args]: readonly string[], env = {}): Promise<string> =>
    promisify(execFile)(command, args, {
      cwd: folder,
      env: { ...machineVariables(), ...env },
    }).then(
      ({ stdout, stderr }) => `${stdout}${stderr}`,
      ({ message, stdout }) => Promise.reject(new Error(`${message}\n${stdout}`)),
    );

  return {
    folder,
    run,
    install: (...packages: string[]) =>
      run(['npm', 'install', '--no-audit', '--no-fund', '--ignore-scripts', ...packages]),
    remove: () => rmSync(folder, { recursive: true, force: true }),
  };
}
