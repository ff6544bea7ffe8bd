import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { promisify } from 'node:util';

/** The time limit of an installation or a build. It only ends a hang. */
export const installMs = 900_000;

/** An empty project outside of the repository, for packages from the npm registry. */
export function freshProject() {
  const folder = mkdtempSync(join(tmpdir(), 'fresh-'));
  writeFileSync(join(folder, 'package.json'), '{ "private": true, "type": "module" }');
  // A package manager needs the proxy and certificates of this machine, but no setting of this run.
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^(npm_|VITEST|NODE_(ENV|OPTIONS|PATH)$|GOOGLE_|\w+_EMULATOR_HOST$)/.test(name),
  );
  const PATH = [dirname(process.execPath), process.env.PATH].join(delimiter);

  /** @returns what the command prints; if it fails, the error has all its output */
  const run = ([command = '', ...args]: readonly string[], env = {}): Promise<string> =>
    promisify(execFile)(command, args, {
      cwd: folder,
      env: { ...Object.fromEntries(inherited), PATH, ...env },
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
