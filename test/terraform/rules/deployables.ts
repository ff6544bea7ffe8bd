import { hasSink } from '../../../src/shared/core/names.ts';
import { type Applied, blockOf, type Fields, isSame, textOf, type World } from './world.ts';

export type Deployable = 'dedup' | 'delay' | 'fifo' | 'route' | 'appengine' | 'release';
type Texts = Readonly<Record<string, string>>;
export type Deployed = Applied & {
  readonly kind: Deployable;
  readonly name: string;
  readonly serviceAccount: string;
  /** The URL of a function. Empty for an App Engine service. */
  readonly uri: string;
  readonly timeoutSeconds: number;
  /** The environment variables, including those whose values come from secrets. */
  readonly environment: Texts;
  /** Secrets that are mounted, by path. */
  readonly files: Texts;
  /** The ids of all secrets that the deployable uses. */
  readonly secrets: readonly string[];
};

const kinds: readonly string[] = ['dedup', 'delay', 'fifo', 'route', 'release'];
const blocksOf = (fields: Fields | undefined, name: string) =>
  (fields?.[name] ?? []) as readonly Fields[];

/** The data of a secret version, or an empty string if the version does not exist. */
const secretIn = (world: World, secret: unknown, version: unknown): string =>
  textOf(
    world
      .all('google_secret_manager_secret_version')
      .find(
        ({ values }) =>
          isSame(textOf(values.secret), textOf(secret)) &&
          (version === 'latest' || values.version === version),
      )?.values.secret_data,
  );

/** The toolkit's functions, identified by their entry points, and its App Engine services. */
export function deployedIn(world: World): readonly Deployed[] {
  const functions = world.all('google_cloudfunctions2_function').flatMap((applied): Deployed[] => {
    const { values } = applied;
    const kind = textOf(blockOf(values, 'build_config')?.entry_point);
    const service = blockOf(values, 'service_config');
    if (!kinds.includes(kind)) return [];
    const named = blocksOf(service, 'secret_environment_variables');
    const mounted = blocksOf(service, 'secret_volumes');
    const files = mounted.flatMap(({ mount_path, secret, versions }) =>
      ((versions ?? []) as readonly Fields[]).map(({ path, version }) => [
        `${mount_path}/${path}`,
        secretIn(world, secret, version),
      ]),
    );
    return [
      {
        ...applied,
        kind: kind as Deployable,
        name: textOf(values.name),
        serviceAccount: textOf(service?.service_account_email),
        uri: textOf(service?.uri),
        timeoutSeconds: Number(service?.timeout_seconds ?? 60),
        environment: {
          ...((service?.environment_variables ?? {}) as Texts),
          ...Object.fromEntries(
            named.map(({ key, secret, version }) => [
              textOf(key),
              secretIn(world, secret, version),
            ]),
          ),
        },
        files: Object.fromEntries(files),
        secrets: [...named, ...mounted].map(({ secret }) => textOf(secret)),
      },
    ];
  });
  const services = world.all('google_app_engine_standard_app_version').map((applied): Deployed => {
    const { values } = applied;
    return {
      ...applied,
      kind: 'appengine',
      name: textOf(values.service),
      serviceAccount: textOf(values.service_account),
      uri: '',
      timeoutSeconds: 600,
      // App Engine sets this variable automatically.
      environment: {
        GOOGLE_CLOUD_PROJECT: textOf(values.project),
        ...((values.env_variables ?? {}) as Texts),
      },
      files: {},
      secrets: [],
    };
  });
  return [...functions, ...services];
}

/**
 * Whether this is the service that publishes delayed messages when they are due. Cloud Tasks calls
 * it, and it has no subscription.
 */
export const isRelease = ({ kind }: Deployed): boolean =>
  kind === 'appengine' || kind === 'release';

export const ordersStreams = ({ kind }: Deployed): boolean => kind === 'fifo' || kind === 'route';

/** Whether a deployable keeps anything in Firestore. */
export const usesFirestore = ({ kind, environment }: Deployed): boolean =>
  environment.STORE !== 'postgres' && (kind !== 'dedup' || environment.STORE !== 'redis');

/** The subscriptions that push to a deployable. */
export const pushedTo = (world: World, { uri }: Deployed) =>
  world.all('google_pubsub_subscription').filter(({ values }) => {
    const endpoint = textOf(blockOf(values, 'push_config')?.push_endpoint);
    return uri !== '' && (endpoint === uri || endpoint.startsWith(`${uri}/`));
  });

/**
 * The Cloud Tasks queues whose tasks carry delayed messages. This excludes the queues that only
 * wake a function for its retries.
 */
export function delayQueuesIn(world: World): readonly Applied[] {
  const waking = deployedIn(world)
    .filter(({ kind }) => hasSink(kind))
    .map(({ environment }) => environment.TASK_QUEUES);
  return world
    .all('google_cloud_tasks_queue')
    .filter(({ values }) => !waking.includes(textOf(values.id)));
}
