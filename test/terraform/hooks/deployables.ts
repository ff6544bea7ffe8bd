import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { freePort, type Running, run, untilAnswers } from '../../../demo/processes.ts';
import type { Emulator } from '../../../src/emulator/server.ts';
import type { Cloud } from '../provider/cloud.ts';
import type { Hooks } from '../provider/hooks.ts';
import { objectsOf, text, type Values } from '../provider/values.ts';
import { type Front, startFront } from './front.ts';
import { codeIn, needGrants } from './starting.ts';

const framework = join(dirname(createRequire(import.meta.url).resolve('@google-cloud/functions-framework')), 'main.js');

export type DeployablesParts = {
  readonly emulator: Pick<Emulator, 'env' | 'identity'>;
  /** Where the emulator calls App Engine. */
  readonly appEnginePort: number;
  /** Each line of JSON that a deployable logs. */
  readonly onLog?: (entry: Readonly<Record<string, unknown>>, resource: string) => void;
};

type Service = { readonly running: Running; readonly port: number };

export type Deployables = {
  readonly hooks: Hooks;
  /** What went through the front of a function and what did not, by full name. */
  readonly fronts: ReadonlyMap<string, Front>;
  /** Ends what no destroy has ended. */
  stop(): Promise<void>;
};

/**
 * Each begins when the one before it has ended, well or not. A deployable gives its database five seconds, in which it loads the client
 * too: all at once on a busy machine would take longer for the loading alone.
 */
export function inTurn(): <T>(begin: () => Promise<T>) => Promise<T> {
  let last: Promise<unknown> = Promise.resolve();
  return (begin) => {
    const mine = last.then(begin);
    last = mine.catch(() => {});
    return mine;
  };
}

/** Real deployables of `npm run build`, with Terraform's environment, the emulators' addresses and a longer startup timeout. */
export function createDeployables({ emulator, appEnginePort, onLog }: DeployablesParts): Deployables {
  const services = new Map<string, Service>();
  const fronts = new Map<string, Front>();
  let appEngine: Running | undefined;
  const mounts = mkdtempSync(join(tmpdir(), 'ptk-mounts-'));
  const start = inTurn();
  const ofTest = { ...emulator.env, PROBE_TIMEOUT_MS: '50000' };
  const lines = (resource: string) => (line: string) => {
    if (line.startsWith('{')) onLog?.(JSON.parse(line), resource);
  };

  const startFunction = async (values: Values, cloud: Cloud) => {
    needGrants(values, cloud);
    const port = await freePort();
    const [build] = objectsOf(values.build_config);
    const entryPoint = text(build?.entry_point);
    const [stored] = objectsOf(objectsOf(build?.source)[0]?.storage_source);
    const code = codeIn(cloud, `${text(stored?.bucket)}/${text(stored?.object)}`, 'functions-framework');
    const starting = () =>
      run({
        name: text(values.name),
        script: framework,
        args: [`--target=${entryPoint}`, `--port=${port}`],
        cwd: code,
        env: { ...functionEnvironment(values, cloud, mounts), FUNCTION_TARGET: entryPoint, PORT: String(port), ...ofTest },
        untilReady: () => untilAnswers(`http://127.0.0.1:${port}`),
        onLine: lines(text(values.name)),
      });
    const running = await start(starting);
    services.set(text(values.id), { running, port });
  };
  const frontOf = async (values: Values, cloud: Cloud): Promise<Front> => {
    const target = () => `http://127.0.0.1:${services.get(text(values.id))?.port}`;
    const front = await startFront({ identity: emulator.identity, mayInvoke: mayInvoke(cloud, text(values.name)), target });
    fronts.set(text(values.id), front);
    return front;
  };
  const startAppEngine = async (values: Values, cloud: Cloud) => {
    const shell = text(objectsOf(values.entrypoint)[0]?.shell);
    const code = codeIn(cloud, text(objectsOf(objectsOf(values.deployment)[0]?.zip)[0]?.source_url), shell);
    const script = /^node (\S+)$/.exec(shell)?.[1];
    if (!script) throw new Error(`App Engine is to run "${shell}", which is not node FILE`);
    const starting = () =>
      run({
        name: text(values.service),
        script: join(code, script),
        cwd: code,
        // App Engine itself tells an app its project.
        env: { GOOGLE_CLOUD_PROJECT: text(values.project), ...texts(values.env_variables), PORT: String(appEnginePort), ...ofTest },
        untilReady: () => untilAnswers(`http://127.0.0.1:${appEnginePort}/healthz`),
        onLine: lines(text(values.service)),
      });
    appEngine = await start(starting);
  };

  return {
    fronts,
    hooks: {
      google_cloudfunctions2_function: {
        async create(values, cloud) {
          await startFunction(values, cloud);
          const { url } = await frontOf(values, cloud);
          return { url, service_config: [{ uri: url, gcf_uri: url }] };
        },
        async update(values, _, cloud) {
          await services.get(text(values.id))?.running.kill();
          await startFunction(values, cloud);
          return undefined;
        },
        async delete({ id }) {
          await services.get(text(id))?.running.kill();
          services.delete(text(id));
          await fronts.get(text(id))?.close();
        },
      },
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
    async stop() {
      await Promise.all([...services.values()].map(({ running }) => running.kill()));
      await Promise.all([...fronts.values()].map((front) => front.close()));
      await appEngine?.kill();
      rmSync(mounts, { recursive: true });
    },
  };
}

const texts = (values: unknown): Record<string, string> =>
  Object.fromEntries(Object.entries((values ?? {}) as Values).map(([name, value]) => [name, text(value)]));

function functionEnvironment(values: Values, cloud: Cloud, mounts: string): Record<string, string> {
  const [service] = objectsOf(values.service_config);
  const secrets = objectsOf(service?.secret_environment_variables).map(({ key, secret }) => [text(key), secretOf(text(secret), cloud)]);
  const given: Record<string, string> = { ...texts(service?.environment_variables), ...Object.fromEntries(secrets) };
  const files = objectsOf(service?.secret_volumes).flatMap((volume) => mounted(volume, cloud, mounts));
  return Object.fromEntries(Object.entries(given).map(([name, value]) => [name, files.includes(value) ? join(mounts, value) : value]));
}

/** The files of a volume, which lie below `mounts`: nothing here may write where a container has them. */
function mounted({ mount_path, secret, versions }: Values, cloud: Cloud, mounts: string): readonly string[] {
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

const mayInvoke = (cloud: Cloud, service: string) => (email: string) =>
  cloud
    .all('google_cloud_run_v2_service_iam_member')
    .some(
      ({ values }) =>
        values.role === 'roles/run.invoker' &&
        values.member === `serviceAccount:${email}` &&
        `/${text(values.name)}`.endsWith(`/${service}`),
    );
