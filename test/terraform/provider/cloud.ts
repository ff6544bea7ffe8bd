import { type Project, withComputedValues } from './computed-values.ts';
import { objectsOf, text, unknown, type Values } from './values.ts';

/** An error response from a Google API. */
export class ApiError extends Error {}

export type Resource = { readonly type: string; readonly values: Values };

/** The resources of a simulated project. They exist only in memory, for one test run. */
export type Cloud = {
  /** The project that the provider is configured with. */
  readonly project: Project;
  /** The resources that Terraform has created and not yet deleted. */
  all(type?: string): readonly Resource[];
  find(type: string, id: string): Values | undefined;
  /**
   * Resources that Terraform does not manage. They existed beforehand, or a destroy left them on
   * purpose, as it may leave a database, an application or an API.
   */
  outside(): readonly Resource[];
  /** Records a resource that was created without Terraform. */
  addOutside(type: string, values: Values): void;
};

export type WritableCloud = Cloud & {
  /** @throws ApiError if the resource already exists, or a resource that it needs is missing */
  create(type: string, values: Values): void;
  /**
   * Updates a resource. An unmanaged resource becomes managed, as after an import.
   * @throws ApiError if the resource does not exist
   */
  update(type: string, values: Values): void;
  /**
   * Deletes a resource, or abandons it if its settings say so.
   * @throws ApiError if the resource is protected against deletion
   */
  remove(type: string, values: Values): 'deleted' | 'abandoned';
};

/**
 * Whether creation succeeds even if the resource exists. This applies to resources created by a
 * PATCH, to IAM grants, and to App Engine versions, which replace a version with the same id.
 */
const mayExist = (type: string) =>
  type.endsWith('_iam_member') ||
  [
    'google_project_service',
    'google_firestore_field',
    'google_app_engine_standard_app_version',
  ].includes(type);

/**
 * The prerequisites of each resource type: the required type, and a function that returns the
 * required resource's full or short name.
 */
const needs: Readonly<
  Record<string, readonly (readonly [type: string, name: (values: Values) => string])[]>
> = {
  google_pubsub_subscription: [
    ['google_pubsub_topic', ({ topic }) => text(topic)],
    [
      'google_pubsub_topic',
      ({ dead_letter_policy }) => text(objectsOf(dead_letter_policy)[0]?.dead_letter_topic),
    ],
  ],
  google_pubsub_topic_iam_member: [['google_pubsub_topic', ({ topic }) => text(topic)]],
  google_pubsub_subscription_iam_member: [
    ['google_pubsub_subscription', ({ subscription }) => text(subscription)],
  ],
  google_pubsub_schema_iam_member: [['google_pubsub_schema', ({ schema }) => text(schema)]],
  google_cloud_tasks_queue_iam_member: [['google_cloud_tasks_queue', ({ name }) => text(name)]],
  google_cloud_run_v2_service_iam_member: [
    ['google_cloud_run_v2_service', ({ name }) => text(name)],
  ],
  google_storage_bucket_object: [['google_storage_bucket', ({ bucket }) => text(bucket)]],
  google_storage_bucket_iam_member: [['google_storage_bucket', ({ bucket }) => text(bucket)]],
  google_secret_manager_secret_version: [
    ['google_secret_manager_secret', ({ secret }) => text(secret)],
  ],
  google_secret_manager_secret_iam_member: [
    ['google_secret_manager_secret', ({ secret_id }) => text(secret_id)],
  ],
  google_service_account_iam_member: [
    ['google_service_account', ({ service_account_id }) => text(service_account_id)],
  ],
};

/** A resource, and what Google creates with it. */
function withImplied(resource: Resource): readonly Resource[] {
  const { type, values } = resource;
  if (type === 'google_cloudfunctions2_function')
    return [resource, { type: 'google_cloud_run_v2_service', values }];
  if (type !== 'google_app_engine_application') return [resource];
  return [
    resource,
    { type: 'google_storage_bucket', values: { id: `staging.${text(values.id)}.appspot.com` } },
  ];
}

/** Whether `name` is the full or short name of the resource with this id. */
const isNamed = (id: string, name: string) => id === name || id.endsWith(`/${name}`);

/** @param existing resources that already exist; Terraform may refer to them or import them */
export function createCloud(
  project: () => Project,
  existing: readonly Resource[] = [],
): WritableCloud {
  const resources = new Map<string, Resource>();
  const outside = new Map<string, Resource>();
  /** Deleted queues. Cloud Tasks does not allow a queue name to be reused for days. */
  const deletedQueues = new Set<string>();
  const keyOf = (type: string, values: Values) => `${type} ${text(values.id)}`;
  function addOutside(type: string, values: Values) {
    const whole = withComputedValues(type, { id: unknown, ...values }, project());
    outside.set(keyOf(type, whole), { type, values: whole });
  }
  for (const { type, values } of existing) addOutside(type, values);
  const isThere = (type: string, name: string) =>
    [...resources.values(), ...outside.values()]
      .flatMap(withImplied)
      .some((resource) => resource.type === type && isNamed(text(resource.values.id), name));

  return {
    get project() {
      return project();
    },
    all: (type) =>
      [...resources.values()].filter((resource) => type === undefined || resource.type === type),
    find: (type, id) => (resources.get(`${type} ${id}`) ?? outside.get(`${type} ${id}`))?.values,
    outside: () => [...outside.values()],
    addOutside,
    create(type, values) {
      const key = keyOf(type, values);
      if (deletedQueues.has(key))
        throw new ApiError(
          `400: a queue of the name ${text(values.id)} was deleted a short while ago`,
        );
      if (!mayExist(type) && (resources.has(key) || outside.has(key)))
        throw new ApiError(`409: ${text(values.id)} already exists`);
      for (const [needed, nameIn] of needs[type] ?? []) {
        const name = nameIn(values);
        if (name !== '' && name !== '_deleted-topic_' && !isThere(needed, name))
          throw new ApiError(`404: ${needed} ${name} was not found`);
      }
      outside.delete(key);
      resources.set(key, { type, values });
    },
    update(type, values) {
      const key = keyOf(type, values);
      if (!resources.has(key) && !outside.has(key))
        throw new ApiError(`404: ${text(values.id)} was not found`);
      outside.delete(key);
      resources.set(key, { type, values });
    },
    remove(type, values) {
      const key = keyOf(type, values);
      const reason = protectedBy(type, values);
      if (reason) throw new ApiError(`400: ${text(values.id)} cannot be deleted: ${reason}`);
      const resource = resources.get(key) ?? outside.get(key);
      resources.delete(key);
      outside.delete(key);
      if (type === 'google_cloud_tasks_queue') deletedQueues.add(key);
      if (!staysBehind(type, values)) return 'deleted';
      if (resource) outside.set(key, resource);
      return 'abandoned';
    },
  };
}

function protectedBy(type: string, values: Values): string | undefined {
  if (type === 'google_cloud_run_v2_service' && values.deletion_protection === true)
    return 'deletion_protection is true';
  if (type === 'google_memorystore_instance' && values.deletion_protection_enabled === true)
    return 'deletion_protection_enabled is true';
  if (
    type === 'google_firestore_database' &&
    values.deletion_policy === 'DELETE' &&
    isProtected(values)
  )
    return 'delete_protection_state is DELETE_PROTECTION_ENABLED';
  if (
    type === 'google_app_engine_standard_app_version' &&
    !staysBehind(type, values) &&
    values.delete_service_on_destroy !== true
  )
    return 'it is the last version of its service';
  return undefined;
}

const isProtected = ({ delete_protection_state }: Values) =>
  delete_protection_state === 'DELETE_PROTECTION_ENABLED';

function staysBehind(type: string, values: Values): boolean {
  if (type === 'google_app_engine_application') return true;
  if (type === 'google_project_service') return values.disable_on_destroy !== true;
  if (type.startsWith('google_firestore_')) return values.deletion_policy === 'ABANDON';
  return type === 'google_app_engine_standard_app_version' && values.noop_on_destroy === true;
}
