import type { PubSub } from '@google-cloud/pubsub';
import type { RuntimeContext } from '../../runtime/context/context.ts';
import {
  type DeadLetterContext,
  deadLetterPartsOf,
  letterStorePartsOf,
  namedDeadLetterTopic,
} from '../../runtime/context/dead-letters.ts';
import { defaultDeadLetterTopic } from '../../runtime/context/resources.ts';
import {
  deadLetterSubscription,
  listSubscriptions,
  peekAt,
  readSubscription,
} from '../../shared/backends/google/dead-letter-subscription.ts';
import { isPermissionDenied } from '../../shared/core/denials.ts';
import { invalid, textOf } from '../../shared/core/errors.ts';
import { fullSubscriptionName, fullTopicName, type Message } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { recordIdOfCopy } from '../../shared/failures/dead-letters/copies.ts';
import type {
  DeadLetterSubscription,
  SubscriptionSetup,
} from '../../shared/failures/redrive/subscription.ts';
import type { Registry } from '../../shared/registry/registry.ts';
import { runsDuplicates } from '../names/decide-consumers.ts';
import {
  defaultSubscriptionOf,
  ofDeadLetterTopics,
  refusalOfImport,
  refusalOfReading,
  warningOfHiding,
} from '../redrive/decide.ts';
import { type ImportCounts, importDeadLetters } from './import.ts';
import { withStoredLetters } from './redriven.ts';
import { registrationOf } from './retry-owners.ts';

type TopicContext = DeadLetterContext &
  Pick<RuntimeContext, 'registry' | 'storeSetup'> & { pubsub(): Promise<PubSub> };

/**
 * With the keys in Redis alone, or Pub/Sub alone on an emulator, there may be no database to query.
 */
export const hasDeadLetterStore = async ({ config, storeSetup }: TopicContext): Promise<boolean> =>
  config.database === 'postgres' ||
  ((!config.emulators.pubsub || config.emulators.firestore !== undefined) &&
    (config.keyStore !== 'redis' || storeSetup.exists().catch(() => false)));

type Registered = Pick<Registry, 'subscriptions' | 'deadLetterTopics'>;

const registryOf = async (runtime: TopicContext): Promise<Registered> =>
  (await hasDeadLetterStore(runtime))
    ? runtime.registry()
    : { subscriptions: [], deadLetterTopics: [] };

/** `DEAD_LETTER_TOPIC` overrides the default, and not the topics of other services. */
const knownTopicsOf = ({ config }: TopicContext, registry: Registered): string[] => [
  fullTopicName(namedDeadLetterTopic(config) ?? defaultDeadLetterTopic, config.projectId),
  ...registry.deadLetterTopics,
];

/**
 * The subscriptions from which dead letters can be imported.
 * @throws STORE_UNAVAILABLE, and the error of the Pub/Sub client
 */
async function findDeadLetterSubscriptions(
  runtime: TopicContext,
  known?: Registered,
): Promise<readonly SubscriptionSetup[]> {
  const [all, registry] = await Promise.all([
    runtime.pubsub().then(listSubscriptions),
    known ?? registryOf(runtime),
  ]);
  const isFree = (one: SubscriptionSetup) =>
    refusalOfImport(one, registrationOf(registry, one.name)?.consumer) === undefined;
  return ofDeadLetterTopics(all, knownTopicsOf(runtime, registry)).filter(isFree);
}

/**
 * The settings of a subscription from which dead letters are about to be read; `undefined`, with a
 * warning, if this account may not read them.
 * @throws INVALID_SETTINGS if reading would harm its messages
 */
export async function readableSubscription(
  runtime: TopicContext,
  name: string,
  force = false,
): Promise<SubscriptionSetup | undefined> {
  const setup = await readSubscription(await runtime.pubsub(), name).catch((error: unknown) => {
    if (isPermissionDenied(error)) return undefined;
    throw new Error(
      `cannot pull dead letters from ${fullSubscriptionName(name, runtime.config.projectId)}: ${textOf(error)}`,
      { cause: error },
    );
  });
  const refusal = setup && refusalOfReading(setup, force);
  if (refusal !== undefined) throw invalid(refusal);
  if (!setup)
    runtime.log.warn(
      { subscription: name },
      'this account may not read the subscription, so its policies are not checked and imported dead letters are not found; roles/pubsub.viewer grants the permission',
    );
  return setup;
}

/**
 * For a read that changes nothing: omits the copies of resolved dead letters, and adds the imported
 * dead letters of `topic`.
 * @throws STORE_UNAVAILABLE
 */
export async function withStoredIfAny(
  runtime: TopicContext,
  subscription: DeadLetterSubscription,
  topic?: string,
): Promise<DeadLetterSubscription> {
  if (!(await hasDeadLetterStore(runtime))) return subscription;
  return withStoredLetters(await letterStorePartsOf(runtime), subscription, {
    topic,
    isLooking: true,
  });
}

/** `warning`: why dead letters may still be on the subscription. */
export type ImportResult = ImportCounts & { readonly warning: string | undefined };

export type RunImport = (onProgress?: (counts: ImportCounts) => void) => Promise<ImportResult>;

/**
 * Checks that dead letters may be taken off a subscription.
 * @returns a function that runs the import; it throws INVALID_SETTINGS if the subscription turns
 * out to hold live messages
 * @throws INVALID_SETTINGS, STORE_UNAVAILABLE
 */
export async function prepareImport(
  runtime: TopicContext,
  name: string,
  waitMs?: number,
): Promise<RunImport> {
  const { config } = runtime;
  if (!(await hasDeadLetterStore(runtime)))
    throw invalid(
      'an import needs the database, and it cannot be read or FIRESTORE_EMULATOR_HOST is missing: use redrive with DEDUP_MODE=off, which works on the topic',
    );
  const [setup, registry] = await Promise.all([
    readableSubscription(runtime, name),
    runtime.registry(),
  ]);
  if (!setup)
    throw invalid(
      'this account may not read the subscription, so it cannot be checked: grant roles/pubsub.viewer',
    );
  const refusal = refusalOfImport(setup, registrationOf(registry, setup.name)?.consumer);
  if (refusal !== undefined) throw invalid(refusal);
  const request = {
    deadLetters: deadLetterSubscription(
      await runtime.pubsub(),
      setup.name,
      waitMs === undefined ? {} : { waitMs },
    ),
    topic: setup.topic,
    keepMs: config.deadLetters.keepMs,
    isDeadLetterTopic: knownTopicsOf(runtime, registry).includes(setup.topic),
    consumerOf: (source: string) => registrationOf(registry, source)?.consumer ?? '',
    runsDuplicates: (consumer: string) => runsDuplicates(registry.subscriptions, consumer),
  };
  return async (onProgress) => {
    const { relayLeases: marks } = await runtime.store();
    const { hasLiveMessages, ...counts } = await importDeadLetters(
      await deadLetterPartsOf(runtime),
      { ...request, marks, onProgress },
    );
    if (!hasLiveMessages) return { ...counts, warning: warningOfHiding(setup) };
    throw invalid(
      `${shortName(setup.name)} holds messages that are not dead letters, so the import stopped after ${counts.imported} dead letters and left the other messages in place. If ${shortName(setup.topic)} is a dead-letter topic, set DEAD_LETTER_TOPIC to it`,
    );
  };
}

/**
 * The subscription of a command without `--subscription`.
 * @throws INVALID_SETTINGS unless there is one obvious choice
 */
export async function defaultDeadLetterSubscription(runtime: TopicContext): Promise<string> {
  const found = await findDeadLetterSubscriptions(runtime).catch((error: unknown) => {
    if (!isPermissionDenied(error)) throw error;
    throw invalid(
      'this account may not list subscriptions: name the dead-letter subscription with --subscription',
    );
  });
  const chosen = defaultSubscriptionOf(found);
  if (chosen) return chosen.name;
  throw invalid(
    found.length === 0
      ? `project ${runtime.config.projectId} has no subscription on a known dead-letter topic: name one with --subscription. \`pubsub-toolkit dead-letters groups\` shows the dead letters in the database`
      : `several subscriptions hold dead letters: name one of ${found.map(({ name }) => shortName(name)).join(', ')} with --subscription`,
  );
}

/**
 * Whether a subscription holds dead letters that are not in the store. `subscription` is its short
 * name.
 */
export type TopicCheck = { readonly subscription: string } & (
  | { readonly kind: 'waiting'; readonly atLeast: number }
  | { readonly kind: 'none' }
  | { readonly kind: 'not-checked'; readonly why: string }
);

/**
 * The attributes of the first messages of a subscription, read without a delivery. Only an emulator
 * in this process can do that.
 */
export type Peek = (subscription: string) => readonly Message['attributes'][];

const peekedAtOnce = 100;

/**
 * A copy may outlive its record, or come from a service with another database. One read, so only
 * the first copy is checked.
 */
const lacksRecord = async (runtime: TopicContext, id: string | undefined): Promise<boolean> =>
  id !== undefined &&
  (await hasDeadLetterStore(runtime)) &&
  (await (await runtime.store()).deadLetters.get(id)) === undefined;

/**
 * Looks for dead letters that exist only on a topic. It reads the registry unless that is given,
 * and takes up to 1.5 s: it pulls one batch and nacks it, but only if that neither hides a dead
 * letter nor uses up a delivery attempt. It never rejects; if the subscriptions cannot be listed,
 * `subscription` is empty.
 */
export async function checkDeadLetterTopics(
  runtime: TopicContext,
  peek?: Peek,
  registry?: Registered,
): Promise<readonly TopicCheck[]> {
  const check = async ({ name, maxBackOffSeconds }: SubscriptionSetup): Promise<TopicCheck> => {
    const subscription = shortName(name);
    const notChecked = (why: string) => ({ subscription, kind: 'not-checked', why }) as const;
    if (!peek && maxBackOffSeconds !== undefined)
      return notChecked(
        'it has a retry policy, so pulling would temporarily hide its dead letters',
      );
    try {
      const isImmediate = runtime.config.emulators.pubsub !== undefined;
      const seen =
        peek?.(name) ?? (await peekAt(await runtime.pubsub(), name, peekedAtOnce, isImmediate));
      const copied = seen.flatMap((attributes) => recordIdOfCopy(attributes) ?? []);
      const atLeast = seen.length - copied.length || Number(await lacksRecord(runtime, copied[0]));
      if (atLeast > 0) return { subscription, kind: 'waiting', atLeast };
      if (peek || seen.length < peekedAtOnce) return { subscription, kind: 'none' };
      return notChecked(
        `its first ${seen.length} dead letters are already in the database, or were retried or discarded; new ones may wait behind them`,
      );
    } catch (error) {
      return notChecked(
        isPermissionDenied(error)
          ? 'this account may not pull it (roles/pubsub.subscriber)'
          : textOf(error),
      );
    }
  };
  try {
    return await Promise.all((await findDeadLetterSubscriptions(runtime, registry)).map(check));
  } catch (error) {
    const why = isPermissionDenied(error)
      ? 'this account may not list subscriptions (roles/pubsub.viewer)'
      : textOf(error);
    return [{ subscription: '', kind: 'not-checked', why }];
  }
}
