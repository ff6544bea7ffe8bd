import { type Emulator, startEmulator } from '../../../src/emulator/server.ts';
import { freePort } from '../../../tools/scripts/servers/processes.ts';
import type { Cloud, Resource } from '../provider/cloud.ts';
import { type Provider, startProvider } from '../provider/server.ts';
import { createAccounts } from './accounts.ts';
import { type Addresses, createAddresses, withLocalAddresses } from './addresses.ts';
import { connectClients } from './clients.ts';
import { type CloudSql, type IpType, startCloudSql } from './cloud-sql.ts';
import { createDeployables, type Deployables, type DeployablesParts } from './deployables.ts';
import { firestoreHooks } from './firestore.ts';
import { pubsubHooks } from './pubsub.ts';
import { createRedisServers } from './redis.ts';
import { fireJob } from './scheduler.ts';
import { tasksHooks } from './tasks.ts';

/**
 * A local stand-in for a Google Cloud project: an emulator in production mode, and the functions
 * and services that Terraform deploys, each with its own service account.
 */
export type Stage = {
  readonly provider: Provider;
  readonly cloud: Cloud;
  readonly emulator: Emulator;
  readonly cloudSql: CloudSql | undefined;
  /** For clients in this process: `PUBSUB_EMULATOR_HOST` and the others. */
  readonly env: Readonly<Record<string, string>>;
  readonly fronts: Addresses['fronts'];
  /** Routes the requests for a Cloud Run service to a server that the test runs. */
  readonly serve: Addresses['serve'];
  /** Replaces each Cloud Run URL in the text with the loopback URL of that service's proxy. */
  local(text: string): Promise<string>;
  readonly restart: Deployables['restart'];
  /**
   * Builds a process's environment from a Terraform output that lists variables. The process runs
   * as `account`, or by default as the project's owner.
   */
  environment(output: unknown, account?: unknown): Promise<Readonly<Record<string, string>>>;
  /** What the deployables have logged, with the name of the function or service. */
  readonly log: readonly (Readonly<Record<string, unknown>> & { readonly resource: string })[];
  /** Runs a Cloud Scheduler job once. */
  fire(job: string): Promise<{ readonly status: number; readonly text: string }>;
  close(): Promise<void>;
};

export type StageOptions = {
  readonly projectId: string;
  /** The seed for the emulator's fault injection. */
  readonly seed: number;
  readonly existing?: readonly Resource[];
  readonly container?: DeployablesParts['container'];
  readonly containerOverrides?: DeployablesParts['containerOverrides'];
  readonly secretVariable?: DeployablesParts['secretVariable'];
  readonly beforeFunction?: DeployablesParts['beforeFunction'];
  /**
   * If set, starts the fake Cloud SQL instance that `existingPostgres` names, with this type of IP
   * address.
   */
  readonly cloudSql?: IpType | undefined;
};

export async function startStage({
  projectId,
  seed,
  existing = [],
  container,
  containerOverrides,
  secretVariable,
  beforeFunction,
  cloudSql: ipType,
}: StageOptions): Promise<Stage> {
  const appEnginePort = await freePort();
  const emulator = await startEmulator({
    appEngineUrl: `http://127.0.0.1:${appEnginePort}`,
    faults: { seed, rules: [] },
    production: true,
  });
  const clients = connectClients(emulator, projectId);
  const log: (Readonly<Record<string, unknown>> & { readonly resource: string })[] = [];
  const onLog = (entry: Readonly<Record<string, unknown>>, resource: string) =>
    void log.push({ ...entry, resource });
  const accounts = createAccounts(emulator);
  const addresses = createAddresses(emulator.identity);
  const cloudSql = ipType && (await startCloudSql(emulator, (): Cloud => cloud, ipType));
  const deployables = createDeployables({
    accounts,
    addresses,
    cloudSql,
    container,
    containerOverrides,
    secretVariable: cloudSql?.secretVariable ?? secretVariable,
    beforeFunction,
    appEnginePort,
    onLog,
  });
  const redis = createRedisServers();
  const hooks = withLocalAddresses({ ...pubsubHooks(clients), ...deployables.hooks }, addresses);
  const provider = await startProvider({
    hooks: {
      ...hooks,
      ...tasksHooks(clients),
      ...firestoreHooks(emulator.firestore),
      ...redis.hooks,
      ...accounts.hooks,
    },
    existing,
  });
  const { cloud } = provider;
  return {
    provider,
    cloud,
    emulator,
    cloudSql,
    env: emulator.env,
    fronts: addresses.fronts,
    serve: addresses.serve,
    local: (text) => addresses.local(text, cloud),
    restart: deployables.restart,
    log,
    environment: async (output, account) => ({
      ...(await addresses.local(output as Record<string, string>, cloud)),
      ...(account === undefined ? emulator.env : await accounts.envOf(String(account), cloud)),
    }),
    async fire(job) {
      const jobs = await addresses.local(cloud.all('google_cloud_scheduler_job'), cloud);
      return fireJob({ all: () => jobs }, emulator.identity, job);
    },
    async close() {
      await deployables.stop();
      await addresses.close();
      await redis.stop();
      await cloudSql?.close();
      await provider.close();
      await clients.close();
      await emulator.close();
    },
  };
}
