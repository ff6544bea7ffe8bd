import { findPostgresDirectory, findProgram } from '../../../tools/scripts/servers/find-program.ts';
import { hasReleaseCommits } from '../../../tools/simulate/toolkit/git-history.ts';

/**
 * What tests need besides Node.js. Each name is a Vitest tag, and the tests with that tag are
 * skipped if the requirement is missing.
 */
const requirements = {
  postgres: {
    find: () => process.env.POSTGRES_URL || findPostgresDirectory(),
    advice: 'Postgres (install postgresql, or set POSTGRES_URL)',
  },
  redis: {
    find: () => process.env.REDIS_URL || findProgram('redis-server'),
    advice: 'Redis (install redis-server, or set REDIS_URL)',
  },
  'redis-server': {
    find: () => findProgram('redis-server'),
    advice: 'a Redis server of their own (install redis-server)',
  },
  'valkey-server': {
    find: () => findProgram('valkey-server'),
    advice: 'Valkey (install valkey-server)',
  },
  bash: { find: () => findProgram('bash'), advice: 'Bash (install bash)' },
  'git-history': {
    find: hasReleaseCommits,
    advice: 'released versions from the Git history (use a clone, and run git fetch --unshallow)',
  },
};

export const requirementTags = Object.entries(requirements).map(([name, { find, advice }]) => ({
  name,
  description: `need ${advice}`,
  ...(!find() && { skip: true }),
}));

/** Says why the tests with these tags are skipped, or returns undefined if they run. */
export const skipReasonOf = (tags: readonly string[]): string | undefined =>
  requirementTags.findLast(({ name, skip }) => skip && tags.includes(name))?.description;

/**
 * Returns an invalid URL if the server is not installed. A test that lacks the server's tag then
 * fails, whereas a client without a URL would connect to the default port, and so to the
 * developer's own data.
 * @throws Error in every test tier but `quick`, because only that tier may run without the servers
 */
export function urlIfMissing(server: 'postgres' | 'redis'): string | undefined {
  const reason = skipReasonOf([server]);
  if (!reason) return undefined;
  const tier = process.env.TEST_TIER ?? 'quick';
  if (tier !== 'quick') throw new Error(`The ${tier} tests ${reason}.`);
  return `${server}://[${server}-is-not-installed]`;
}
