import { type FunctionKind, functionKinds } from '../../operator/subscriptions/decide-function.ts';
import type { Environment } from '../../shared/core/options.ts';

/** Why the checks of a feature do not apply to a deployment, or false if they do apply. */
type Absence = string | false;

/** The parts that a deployment has, which determine what doctor checks. */
export type Scope = ReturnType<typeof scopeOf>;

/** Mirrors `local.collections` in terraform/main.tf. */
const dedupCollections = ['ptk-dedup', 'ptk-duplicates', 'ptk-services'];
/** A dedup function with a queue stores retries and dead letters too. */
const retryingCollections = [
  ...dedupCollections,
  'ptk-retries',
  'ptk-dead-letters',
  'ptk-payloads',
];

/**
 * Infers the kind of function from the names that Terraform's root module puts into its variables.
 * Hand-written variables match no kind, because a fifo function can have the same variables as a
 * dedup function.
 */
function functionOf(environment: Environment): FunctionKind | undefined {
  const {
    SINK,
    STORE,
    CONSUMER = '',
    DEAD_LETTER_TOPIC = '',
    TASK_QUEUES,
    DELAY_MODE,
  } = environment;
  // Terraform sets STORE to a value other than `postgres` only for a dedup function. That tells a
  // dedup function from a route even if the deployment's name prefix contains "route".
  const mayBeRoute = SINK && TASK_QUEUES && (!STORE || STORE === 'postgres');
  if (mayBeRoute && /-route-[^/]+-dead-letter$/.test(DEAD_LETTER_TOPIC)) return 'route';
  const named = functionKinds.find((kind) => DEAD_LETTER_TOPIC.endsWith(`-${kind}-dead-letter`));
  // A queue without SINK suggests the delay function. Functions with SINK may have a queue too, but
  // only for their retries.
  if (TASK_QUEUES && !SINK) return named === 'delay' && DELAY_MODE ? named : undefined;
  if (named === 'fifo' && SINK) return named;
  const isDedup = STORE && (named === 'dedup' || CONSUMER.endsWith('-dedup'));
  return isDedup && !Object.keys(environment).some((name) => name.startsWith('FIFO_'))
    ? 'dedup'
    : undefined;
}

/**
 * @param deployed the kinds of function in Terraform's outputs. If absent, the variables decide,
 *   and if they are inconclusive, every check applies
 */
export function scopeOf(
  environment: Environment,
  deployed?: readonly FunctionKind[],
  own = functionOf(environment),
) {
  const present = deployed ?? (own && [own]);
  const [store, mode, delayMode] = ['STORE', 'DEDUP_MODE', 'DELAY_MODE'].map(
    (name) => environment[name]?.toLowerCase() ?? '',
  );
  const has = (kind: FunctionKind) => present?.includes(kind) ?? true;
  const hasStreams = has('fifo') || has('route') || has('delay');
  const isKeysOnly = !hasStreams && mode !== 'inbox';
  const ofDedup = environment.TASK_QUEUES ? retryingCollections : dedupCollections;
  const subject = deployed
    ? `the deployment has only ${deployed.join(' and ')}`
    : `the variables are those of the ${own} function`;
  const unless = (applies: boolean, detail = ''): Absence =>
    !applies && `not applicable: ${subject}${detail}`;
  return {
    /**
     * Whether the deployment consists of the toolkit's Cloud Run functions. Their REDIS_URL is a
     * secret, and is not in Terraform's outputs.
     */
    isFunctions: present !== undefined,
    /** The kind of function that doctor's environment variables describe, if known. */
    kind: own,
    usesRedis: store === 'redis' || store === 'two-tier',
    /** Whether the checked program stores deduplication keys. Only the delay function does not. */
    keepsKeys: own !== 'delay',
    /** The collections that need their indexes and TTL policies, without the prefix. */
    collections: isKeysOnly ? ofDedup : ('all' as const),
    without: {
      database: unless(!(isKeysOnly && store === 'redis'), ', with keys in Redis and no database'),
      // Every feature except dedup deploys the indexes of streams and of the outbox.
      streams: unless(hasStreams),
      outbox: unless(!isKeysOnly),
      deadLetters: unless(
        !isKeysOnly || ofDedup === retryingCollections,
        ', without a queue for the retries of dead letters',
      ),
      release:
        unless(has('delay')) ||
        (own !== undefined &&
          own !== 'delay' &&
          `not applicable: the variables are those of the ${own} function`) ||
        unless(
          present === undefined || delayMode !== 'handler-less',
          ', with tasks that call no release service',
        ),
    },
  };
}
