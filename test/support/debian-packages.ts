import { execFileSync, spawnSync } from 'node:child_process';

/** Whether a command is on PATH, if need be by Debian's package of the same name. */
export function installed(command: 'redis-server' | 'valkey-server' | 'chromium' | 'chromium-headless-shell'): boolean {
  const isThere = () => spawnSync(command, ['--version']).status === 0;
  if (isThere()) return true;
  if (process.getuid?.() !== 0) return false;
  const apt = (...args: string[]) =>
    execFileSync('apt-get', ['-qq', '-o', 'DPkg::Lock::Timeout=300', ...args], {
      stdio: 'ignore',
      env: { ...process.env, DEBIAN_FRONTEND: 'noninteractive' },
    });
  const isOffered = () => /Candidate: \d/.test(spawnSync('apt-cache', ['policy', command], { encoding: 'utf8' }).stdout ?? '');
  try {
    // Valkey's tests can be done without, and a list of packages takes long to fetch.
    if (command !== 'valkey-server' && !isOffered()) apt('update');
    if (!isOffered()) return false;
    console.log(`${command} is not on PATH; installing it with apt-get.`);
    apt('install', '-y', '--no-install-recommends', command);
  } catch {
    return false;
  }
  return isThere();
}
