import type { Environment } from '../../shared/core/options.ts';
import type { RouteFlag } from '../../stack/decide-names.ts';
import { localNames } from './decide-host.ts';

export const project = 'local';

/** Values that reset the variables that a shell may have set for another deployment. */
const neutral = {
  FIRESTORE_DATABASE: '(default)',
  COLLECTION_PREFIX: '',
  PTK_EMULATOR_MODE: '',
  TASK_QUEUES: '',
  DRAINING_QUEUES: '',
  RELEASE_URL: '',
  RELEASE_SERVICE: '',
  FINAL_TOPIC: '',
  DEAD_LETTER_TOPIC: '',
};

/** The variables for Google's clients, the other commands and `connect`. */
export const clientVariables = (
  ofEmulator: Readonly<Record<string, string>>,
  shell: Environment,
): Readonly<Record<string, string>> => ({
  ...ofEmulator,
  GOOGLE_CLOUD_PROJECT: project,
  // Commands would otherwise read the database at the application's DATABASE_URL.
  STORE: 'firestore',
  ...Object.fromEntries(Object.entries(neutral).filter(([name]) => shell[name])),
});

/**
 * The settings with which the chain's `dedup` function keeps its keys in the shell's Redis.
 * @param keyPrefix separates them from the keys of other runs, and of a real deployment
 */
export function redisSettings(shell: Environment, keyPrefix: string): Environment | undefined {
  const { REDIS_CLUSTER, REDIS_CA_FILE } = shell;
  const REDIS_URL = shell.REDIS_URL?.trim();
  if (!REDIS_URL) return undefined;
  if (!/^rediss?:$/.test(URL.parse(REDIS_URL)?.protocol ?? ''))
    throw new Error('REDIS_URL must be a valid URL that starts with redis:// or rediss://');
  return { REDIS_URL, REDIS_CLUSTER, REDIS_CA_FILE, COLLECTION_PREFIX: keyPrefix };
}

/**
 * The value of `no_proxy`: the hosts of the emulator and of routes with `http://` URLs, which a
 * proxy could not reach.
 */
export function directHosts(env: Environment, routes: readonly RouteFlag[]): string {
  const urls = [`http://${env.PUBSUB_EMULATOR_HOST}`, ...routes.map(({ url }) => url)];
  const names = urls.flatMap((url) => (url.startsWith('http:') ? new URL(url).hostname : []));
  return [...new Set([...localNames, ...names])].join();
}

/**
 * Whether the `dev` process keeps a variable of its shell. Google's clients and the console read
 * credentials, endpoints, proxies and databases from the process, so only harmless variables stay.
 */
export const isKept = (name: string): boolean =>
  /^(TZ|TERM|COLORTERM|NO_COLOR|FORCE_COLOR|TMPDIR|TEMP|TMP|SYSTEMROOT|NODE_\w+)$/i.test(name);
