import type { Call } from './decide-messages.ts';
import {
  type AppEngine,
  hasBuildRole,
  isDisabledApi,
  isToolkitResource,
  type Listed,
  names,
  type Resource,
  resourceOf,
} from './decide-project.ts';
import { outputOf, runProgram, textOf } from './programs.ts';

/** A Google Cloud project, as `gcloud` shows it. */
export type Project = {
  gcloudVersion(): Promise<string>;
  number(): Promise<string>;
  appEngine(): Promise<AppEngine>;
  toolkitResources(): Promise<readonly Resource[]>;
  /** Runs the preparation commands of the deployment guide. */
  prepare(): Promise<void>;
  publish(topic: string, flags: readonly string[]): Promise<void>;
  sinkCalls(run: string): Promise<readonly Call[]>;
};

const listCommands = {
  topic: 'pubsub topics list',
  subscription: 'pubsub subscriptions list',
  'service account': 'iam service-accounts list',
  database: 'firestore databases list',
  'Cloud Run service': 'run services list',
};

const requiredApis = ['serviceusage', 'cloudresourcemanager', 'pubsub'];
const timeoutMs = 600_000;

export function openProject(id: string, shell: NodeJS.ProcessEnv, signal?: AbortSignal): Project {
  // Without prompts, gcloud reports a disabled API, and does not offer to enable it.
  const env = { ...shell, CLOUDSDK_CORE_DISABLE_PROMPTS: '1' };
  async function gcloud(command: string, ...args: readonly string[]) {
    const words = [...command.split(' '), ...args, `--project=${id}`];
    const options = { env, timeoutMs, ...(signal && { signal }) };
    return outputOf(`gcloud ${command}`, await runProgram('gcloud', words, options));
  }
  const read = async (command: string, ...args: readonly string[]) =>
    JSON.parse(await gcloud(command, ...args, '--format=json'));

  async function list(kind: string, command: string): Promise<readonly Resource[]> {
    const listed: readonly Listed[] = await read(command).catch((error: unknown) => {
      if (isDisabledApi(textOf(error))) return [];
      throw error;
    });
    return listed.map((one) => resourceOf(kind, one));
  }

  const describeApplication = () =>
    read('app describe').catch((error: unknown) => {
      const text = textOf(error);
      if (/does not contain an App Engine application/.test(text) || isDisabledApi(text)) return;
      throw error;
    });

  return {
    gcloudVersion: async () => String((await read('version'))['Google Cloud SDK']),
    number: async () => String((await read('projects describe', id)).projectNumber),
    async appEngine() {
      const ofProject = await read('projects get-iam-policy', id);
      const found = await describeApplication();
      // The staging bucket is created with the application.
      if (!found) return { application: undefined, hasBuildRole: hasBuildRole(id, ofProject, {}) };
      const services = await read('app services list');
      const ofBucket = await read('storage buckets get-iam-policy', `gs://${found.codeBucket}`);
      return {
        application: { location: found.locationId, hasServices: services.length > 0 },
        hasBuildRole: hasBuildRole(id, ofProject, ofBucket),
      };
    },
    async toolkitResources() {
      const resources: Resource[] = [];
      for (const [kind, command] of Object.entries(listCommands))
        resources.push(...(await list(kind, command)));
      if (await describeApplication())
        resources.push(...(await list('App Engine service', 'app services list')));
      return resources.filter(isToolkitResource);
    },
    async prepare() {
      await gcloud('services enable', ...requiredApis.map((api) => `${api}.googleapis.com`));
      await gcloud('beta services identity create', '--service=pubsub.googleapis.com');
    },
    publish: async (topic, flags) => void (await gcloud('pubsub topics publish', topic, ...flags)),
    async sinkCalls(run) {
      const filter = [
        'resource.type="cloud_run_revision"',
        `resource.labels.service_name="${names.sink}"`,
        `jsonPayload.run="${run}"`,
      ];
      const entries: readonly { readonly jsonPayload: Call }[] = await read(
        'logging read',
        filter.join(' AND '),
      );
      return entries.map(({ jsonPayload }) => jsonPayload);
    },
  };
}
