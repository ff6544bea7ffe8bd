import { type FieldConfig, firestoreAdmin, hasTtl, type Listed } from './firestore-admin.ts';
import { allPages, defaultCredentials, type Rest, restAt } from './rest.ts';

/** The settings of one field of a collection; `*` stands for all fields that have none. */
export type FieldSetting = {
  readonly collection: string;
  readonly field: string;
  /**
   * False for a policy in the state NEEDS_REPAIR, which Firestore could not apply to the existing
   * documents.
   */
  readonly hasTtl: boolean;
  /** The orders of its single-field indexes; `undefined` if it inherits them. */
  readonly orders: readonly string[] | undefined;
};

export type Binding = {
  readonly role?: string | null;
  readonly members?: readonly string[] | null;
};

export type TaskState = {
  readonly dispatchCount?: number;
  /** An attempt that is under way has no `responseStatus`. */
  readonly lastAttempt?: {
    readonly responseStatus?: { readonly code?: number; readonly message?: string };
  };
};

/** A Cloud Scheduler job. */
export type Job = {
  readonly name: string;
  readonly description?: string;
  readonly state?: string;
  readonly httpTarget?: {
    readonly uri?: string;
    readonly httpMethod?: string;
    readonly oidcToken?: { readonly serviceAccountEmail?: string; readonly audience?: string };
  };
  readonly lastAttemptTime?: string;
  /** Of the last attempt, as a gRPC code. It is absent after a success, and -1 before the first. */
  readonly status?: { readonly code?: number };
};

type CloudAdminParts = {
  readonly projectId: string;
  readonly database: string;
  readonly emulators: {
    readonly pubsub?: string;
    readonly firestore?: string;
    readonly tasks?: string;
  };
  readonly timeoutMs: number;
  /** The headers that authenticate a call; by default those of Application Default Credentials. */
  readonly credentials?: (() => Promise<Record<string, string>>) | undefined;
};

export type CloudAdmin = ReturnType<typeof cloudAdmin>;

export const cloudScope = 'https://www.googleapis.com/auth/cloud-platform';

/**
 * The administrative calls of `doctor` and `migrate`, over REST. Each fails with the gRPC status of
 * the service.
 */
export function cloudAdmin({
  projectId,
  database,
  emulators,
  timeoutMs,
  credentials,
}: CloudAdminParts) {
  const cloud = credentials ?? defaultCredentials(cloudScope);
  const service = (name: string, emulator?: string) =>
    emulator
      ? restAt(`http://${emulator}`, async () => ({}), timeoutMs)
      : restAt(`https://${name}.googleapis.com`, cloud, timeoutMs);
  const firestore = firestoreAdmin(service('firestore', emulators.firestore), projectId, database);
  const cloudTasks = service('cloudtasks', emulators.tasks);
  const tasks: Rest = (call) => cloudTasks({ ...call, version: 'v2' });
  const [iam, projects] = [service('iam', emulators.pubsub), service('cloudresourcemanager')];
  const scheduler = service('cloudscheduler');

  async function granted(ask: Rest, resource: string, permissions: readonly string[]) {
    const call = { path: `${resource}:testIamPermissions`, body: { permissions } };
    return (await ask<{ permissions?: string[] }>(call)).permissions ?? [];
  }

  return {
    firestore,
    /** The fields that have a TTL policy or index settings of their own. */
    fields: async (groups?: readonly string[]) => (await firestore.fields(groups)).map(settingOf),
    /** Those of `permissions` that the caller has. */
    queuePermissions: (queue: string, permissions: readonly string[]) =>
      granted(tasks, queue, permissions),
    accountPermissions(email: string, permissions: readonly string[]) {
      const [, project = '-'] = /@([^.]+)\.iam\.gserviceaccount\.com$/.exec(email) ?? [];
      return granted(iam, `projects/${project}/serviceAccounts/${email}`, permissions);
    },
    /** Google Cloud only. */
    async projectBindings() {
      const call = { path: `projects/${projectId}:getIamPolicy`, body: {} };
      return (await projects<{ bindings?: Binding[] }>(call)).bindings ?? [];
    },
    task: (task: string) => tasks<TaskState>({ path: task }),
    /** @param task in the JSON form of the REST API */
    createTask: (queue: string, task: object) => tasks({ path: `${queue}/tasks`, body: { task } }),
    deleteTask: (task: string) => tasks({ path: task, method: 'DELETE' }),
    createQueue: (queue: string, retryConfig: object) =>
      tasks({
        path: queue.slice(0, queue.lastIndexOf('/')),
        body: { name: queue, retryConfig },
      }),
    /** The project's Cloud Scheduler jobs in every region. Google Cloud only. */
    async jobs(): Promise<Job[]> {
      const path = `projects/${projectId}/locations`;
      const regions = await allPages<{ locationId: string }>(scheduler, 'locations', { path });
      const inRegions = regions.map(({ locationId }) =>
        allPages<Job>(scheduler, 'jobs', { path: `${path}/${locationId}/jobs` }),
      );
      return (await Promise.all(inRegions)).flat();
    },
    deleteQueue: (queue: string) => tasks({ path: queue, method: 'DELETE' }),
  };
}

function settingOf(config: Listed<FieldConfig>): FieldSetting {
  const { collection, id: field, indexConfig = { usesAncestorConfig: true } } = config;
  const indexes = (indexConfig.indexes ?? []).filter(
    ({ queryScope }) => queryScope === 'COLLECTION',
  );
  const orders = indexes.flatMap(({ fields }) => fields?.[0]?.order ?? []);
  return {
    collection,
    field,
    hasTtl: hasTtl(config),
    orders: indexConfig.usesAncestorConfig ? undefined : orders,
  };
}
