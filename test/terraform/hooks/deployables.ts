import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import {
  freePort,
  type ProcessPlan,
  type Running,
  run,
  untilAnswers,
} from '../../../tools/scripts/servers/processes.ts';
import type { Cloud } from '../provider/cloud.ts';
import type { Hook, Hooks } from '../provider/hooks.ts';
import { objectsOf, text, type Values } from '../provider/values.ts';
import type { Accounts } from './accounts.ts';
import type { Addresses } from './addresses.ts';
import type { CloudSql } from './cloud-sql.ts';
import { codeIn, needGrants } from './startup-checks.ts';

const framework = join(
  dirname(createRequire(import.meta.url).resolve('@google-cloud/functions-framework')),
  'main.js',
);

type Container = Pick<ProcessPlan, 'script' | 'args' | 'cwd'> & Partial<Pick<ProcessPlan, 'env'>>;

export type DeployablesParts = {
  readonly accounts: Accounts;
  readonly addresses: Addresses;
  readonly cloudSql?: CloudSql | undefined;
  /** The program that stands in for an image of a Cloud Run service, unless the test serves it. */
  readonly container?: ((image: string, service: string) => Container | undefined) | undefined;
  /** Replaces variables that a Cloud Run service declares, such as the address of a Google API. */
  readonly containerOverrides?: Readonly<Record<string, string>> | undefined;
  /** The value that a Cloud Run service with this template gets from a secret. */
  readonly secretVariable?:
    | ((reference: Values, template: Values) => string | Promise<string>)
    | undefined;
  /** Runs before a function is created or updated. An error fails that change. */
  readonly beforeFunction?: (() => void) | undefined;
  /** The port on which the emulator calls App Engine. */
  readonly appEnginePort: number;
  /** Called with each JSON line that a deployable logs. */
  readonly onLog?: (entry: Readonly<Record<string, unknown>>, resource: string) => void;
};

export type Deployables = {
  readonly hooks: Hooks;
  /** Ends a function or service as `kill -9` does, and starts it again. */
  restart(name: string): Promise<void>;
  /** Stops the deployables that `terraform destroy` has not stopped. */
  stop(): Promise<void>;
};

/**
 * Returns a function that runs tasks one at a time, even after a failure. It is used to start
 * services: each has five seconds to load its client and reach its database, and on a busy machine,
 * simultaneous starts would spend longer than that on loading alone.
 */
export function inTurn(): <T>(begin: () => Promise<T>) => Promise<T> {
  let last: Promise<unknown> = Promise.resolve();
  return (begin) => {
    const mine = last.then(begin);
    last = mine.catch(() => {});
    return mine;
  };
}

/**
 * Runs the real functions and services that `npm run build` produces. Each gets the environment
 * that Terraform declares, the emulator's addresses for its account, and a longer startup timeout.
 */
export function createDeployables({
  accounts,
  addresses,
  cloudSql,
  container,
  containerOverrides = {},
  secretVariable,
  beforeFunction,
  appEnginePort,
  onLog,
}: DeployablesParts): Deployables {
  const services = new Map<string, Running>();
  let appEngine: Running | undefined;
  const mounts = mkdtempSync(join(tmpdir(), 'ptk-mounts-'));
  const start = inTurn();
  const runningAs = async (email: unknown, cloud: Cloud) => ({
    ...(await accounts.envOf(String(email), cloud)),
    PROBE_TIMEOUT_MS: '50000',
  });
  /**
   * A function on Postgres must be redirected to the fake Cloud SQL, or it would call Google's
   * APIs.
   */
  const deployedAs = async (email: unknown, variables: unknown, cloud: Cloud) => {
    if (texts(variables).STORE !== 'postgres') return runningAs(email, cloud);
    if (!cloudSql) throw new Error('the stage has no Cloud SQL instance');
    return { ...(await runningAs(email, cloud)), ...(await cloudSql.envOf(String(email))) };
  };
  const lines = (resource: string) => (line: string) => {
    if (line.startsWith('{')) onLog?.(JSON.parse(line), resource);
  };

  const startFunction = async (values: Values, cloud: Cloud) => {
    beforeFunction?.();
    needGrants(values, cloud);
    const port = await freePort();
    const [build] = objectsOf(values.build_config);
    const entryPoint = text(build?.entry_point);
    const [stored] = objectsOf(objectsOf(build?.source)[0]?.storage_source);
    const code = codeIn(
      cloud,
      `${text(stored?.bucket)}/${text(stored?.object)}`,
      'functions-framework',
    );
    const [service] = objectsOf(values.service_config);
    const ofTest = await deployedAs(
      service?.service_account_email,
      service?.environment_variables,
      cloud,
    );
    // A function that calls a private service needs a metadata server for its OIDC tokens. On
    // Postgres it already has one.
    const metadata =
      !('GCE_METADATA_HOST' in ofTest) &&
      texts(service?.environment_variables).SINK_AUDIENCE &&
      (await addresses.metadataFor(text(service?.service_account_email)));
    const starting = () =>
      run({
        name: text(values.name),
        script: framework,
        args: [`--target=${entryPoint}`, `--port=${port}`],
        cwd: code,
        env: {
          ...functionEnvironment(values, cloud, mounts),
          FUNCTION_TARGET: entryPoint,
          PORT: String(port),
          ...ofTest,
          ...metadata,
        },
        untilReady: () => untilAnswers(`http://127.0.0.1:${port}`),
        onLine: lines(text(values.name)),
      });
    services.set(text(values.id), await start(starting));
    addresses.serve(text(values.name), port);
  };
  const startContainer = async (values: Values, cloud: Cloud) => {
    if (!container)
      throw new Error(`the stage has no program for the Cloud Run service ${text(values.name)}`);
    const port = await freePort();
    const [template] = objectsOf(values.template);
    const [declared] = objectsOf(template?.containers);
    const program = container(text(declared?.image), text(values.name));
    if (!program) return;
    const given = objectsOf(declared?.env).map(async ({ name, value, value_source }) => {
      const [secret] = objectsOf(objectsOf(value_source)[0]?.secret_key_ref);
      return [
        text(name),
        secret
          ? await secretVariable?.(secret, template ?? {})
          : (containerOverrides[text(name)] ?? text(value)),
      ];
    });
    const env = {
      ...program.env,
      ...Object.fromEntries(await Promise.all(given)),
      PORT: String(port),
      ...(await runningAs(template?.service_account, cloud)),
    };
    const name = text(values.name);
    const untilReady = () => untilAnswers(`http://127.0.0.1:${port}`);
    services.set(
      text(values.id),
      await start(() => run({ ...program, name, env, untilReady, onLine: lines(name) })),
    );
    addresses.serve(name, port);
  };
  const onCloudRun = (begin: typeof startFunction): Hook => {
    const create = async (values: Values, cloud: Cloud) => {
      await services.get(text(values.id))?.kill();
      await begin(values, cloud);
      return undefined;
    };
    return {
      create,
      update: (values, _, cloud) => create(values, cloud),
      delete: async ({ id }) => services.get(text(id))?.kill(),
    };
  };
  const startAppEngine = async (values: Values, cloud: Cloud) => {
    const shell = text(objectsOf(values.entrypoint)[0]?.shell);
    const code = codeIn(
      cloud,
      text(objectsOf(objectsOf(values.deployment)[0]?.zip)[0]?.source_url),
      shell,
    );
    const script = /^node (\S+)$/.exec(shell)?.[1];
    if (!script) throw new Error(`App Engine is to run "${shell}", which is not node FILE`);
    // App Engine sets the project and service variables automatically.
    const ofPlatform = {
      GOOGLE_CLOUD_PROJECT: text(values.project),
      GAE_SERVICE: text(values.service),
      PORT: String(appEnginePort),
    };
    const ofTest = await deployedAs(values.service_account, values.env_variables, cloud);
    const starting = () =>
      run({
        name: text(values.service),
        script: join(code, script),
        cwd: code,
        env: { ...texts(values.env_variables), ...ofPlatform, ...ofTest },
        untilReady: () => untilAnswers(`http://127.0.0.1:${appEnginePort}/healthz`),
        onLine: lines(text(values.service)),
      });
    appEngine = await start(starting);
  };

  return {
    hooks: {
      google_cloudfunctions2_function: onCloudRun(startFunction),
      google_cloud_run_v2_service: onCloudRun(startContainer),
      google_app_engine_standard_app_version: {
        async create(values, cloud) {
          await startAppEngine(values, cloud);
          return undefined;
        },
        async update(values, _, cloud) {
          await appEngine?.kill();
          await startAppEngine(values, cloud);
          return undefined;
        },
        async delete() {
          await appEngine?.kill();
        },
      },
    },
    async restart(name) {
      const running = [...services.values()].find((service) => service.name === name);
      if (!running) throw new Error(`there is no function or service ${name}`);
      await running.kill();
      await start(running.restart);
    },
    async stop() {
      await Promise.all([...services.values()].map((running) => running.kill()));
      await appEngine?.kill();
      rmSync(mounts, { recursive: true });
    },
  };
}

const texts = (values: unknown): Record<string, string> =>
  Object.fromEntries(
    Object.entries((values ?? {}) as Values).map(([name, value]) => [name, text(value)]),
  );

function functionEnvironment(values: Values, cloud: Cloud, mounts: string): Record<string, string> {
  const [service] = objectsOf(values.service_config);
  const secrets = objectsOf(service?.secret_environment_variables).map(({ key, secret }) => [
    text(key),
    secretOf(text(secret), cloud),
  ]);
  const given: Record<string, string> = {
    ...texts(service?.environment_variables),
    ...Object.fromEntries(secrets),
  };
  const files = objectsOf(service?.secret_volumes).flatMap((volume) =>
    mounted(volume, cloud, mounts),
  );
  return Object.fromEntries(
    Object.entries(given).map(([name, value]) => [
      name,
      files.includes(value) ? join(mounts, value) : value,
    ]),
  );
}

/**
 * Writes the files of a secret volume below `mounts`, because tests must not write to the
 * container's real mount paths.
 */
function mounted(
  { mount_path, secret, versions }: Values,
  cloud: Cloud,
  mounts: string,
): readonly string[] {
  const files = objectsOf(versions).map(({ path }) => join(text(mount_path), text(path)));
  mkdirSync(join(mounts, text(mount_path)), { recursive: true });
  for (const file of files) writeFileSync(join(mounts, file), secretOf(text(secret), cloud));
  return files;
}

/** The newest version of a secret, named by its full name or by its id. */
function secretOf(name: string, cloud: Cloud): string {
  const version = cloud
    .all('google_secret_manager_secret_version')
    .findLast(({ values }) => `/${text(values.secret)}`.endsWith(`/${name}`));
  if (!version) throw new Error(`the secret ${name} has no version`);
  return text(version.values.secret_data);
}
