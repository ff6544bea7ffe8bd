import { execFileSync, spawnSync } from 'node:child_process';

/** Whether a command is on PATH, if need be by Debian's package of the same name. */
export function installed(
  command:
    | 'redis-server'
    | 'valkey-server'
    | 'chromium'
    | 'chromium-headless-shell'
    | 'prometheus'
    | 'promtool',
): boolean {
  const isThere = () => spawnSync(command, ['--version']).status === 0;
  // Valkey's tests can be done without, and a list of packages takes long to fetch.
  return isThere() || (install(command, { mayUpdate: command !== 'valkey-server' }) && isThere());
}

/**
 * Installs a Debian package. Returns false if this user may not, or if the package is not offered.
 */
export function install(name: string, { mayUpdate = true } = {}): boolean {
  if (process.getuid?.() !== 0) return false;
  const apt = (...args: string[]) =>
    execFileSync('apt-get', ['-qq', '-o', 'DPkg::Lock::Timeout=300', ...args], {
      stdio: 'ignore',
      env: { ...process.env, DEBIAN_FRONTEND: 'noninteractive' },
    });
  const isOffered = () =>
    /Candidate: \d/.test(
      spawnSync('apt-cache', ['policy', name], { encoding: 'utf8' }).stdout ?? '',
    );
  try {
    if (mayUpdate && !isOffered()) apt('update');
    if (!isOffered()) return false;
    console.log(`${name} is missing; installing it with apt-get.`);
    apt('install', '-y', '--no-install-recommends', name);
    return true;
  } catch {
    return false;
  }
}
