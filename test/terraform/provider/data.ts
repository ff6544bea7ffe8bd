import { needApis } from './apis.ts';
import { ApiError, type Cloud } from './cloud.ts';
import { withComputedValues } from './computed-values.ts';
import { plan } from './plan.ts';
import type { Block } from './schema.ts';
import { objectsOf, text, type Value, type Values } from './values.ts';

type Reader = (config: Values, cloud: Cloud) => Values;

function instanceIn(cloud: Cloud, type: string, path: readonly (Value | undefined)[]): Values {
  const [project, region, name] = path.map(text);
  const id = `projects/${project}/locations/${region}/instances/${name}`;
  const found = cloud.find(type, id);
  if (!found) throw new ApiError(`404: ${id} was not found`);
  return found;
}

/** Data source readers, for values that cannot be computed as for a resource of the same type. */
const readers: Readonly<Record<string, Reader>> = {
  google_project({ project_id }, { project }) {
    const id = text(project_id) || project.id;
    return { id: `projects/${id}`, project_id: id, name: id, number: project.number };
  },
  google_service_accounts(config, cloud) {
    needApis('google_service_account', cloud);
    const accounts = cloud
      .all('google_service_account')
      .filter(({ values }) => text(values.account_id).startsWith(text(config.prefix)))
      .map(
        ({ values: { account_id = '', display_name = '', email = '', member = '' } }): Values => ({
          account_id,
          display_name,
          email,
          member,
        }),
      );
    return { id: `projects/${text(config.project)}/prefix/${text(config.prefix)}`, accounts };
  },
  google_client_config: (_, { project }) => ({
    id: `projects/${project.id}`,
    project: project.id,
    region: project.region,
  }),
  google_pubsub_topic(config, cloud) {
    const name = text(config.name);
    const id = name.startsWith('projects/')
      ? name
      : `projects/${text(config.project) || cloud.project.id}/topics/${name}`;
    if (!cloud.find('google_pubsub_topic', id)) throw new ApiError(`404: ${id} was not found`);
    return { id };
  },
  google_pubsub_subscription(config, cloud) {
    const id = `projects/${text(config.project) || cloud.project.id}/subscriptions/${text(config.name)}`;
    const found = cloud.find('google_pubsub_subscription', id);
    if (!found) throw new ApiError(`404: ${id} was not found`);
    const { topic, message_retention_duration: retention, effective_labels = null } = found;
    return {
      id,
      topic: text(topic),
      message_retention_duration: text(retention),
      effective_labels,
      enable_message_ordering: found.enable_message_ordering === true,
    };
  },
  google_redis_instance: ({ project, region, name }, cloud) =>
    instanceIn(cloud, 'google_redis_instance', [project, region, name]),
  google_memorystore_instance: ({ project, location, instance_id }, cloud) =>
    instanceIn(cloud, 'google_memorystore_instance', [project, location, instance_id]),
  google_cloudfunctions2_function(config, cloud) {
    const id = `projects/${text(config.project) || cloud.project.id}/locations/${text(config.location)}/functions/${text(config.name)}`;
    const found = cloud.find('google_cloudfunctions2_function', id);
    if (!found) throw new ApiError(`404: ${id} was not found`);
    const [{ environment_variables = null, service_account_email = null, uri = null } = {}] =
      objectsOf(found.service_config);
    return { id, service_config: [{ environment_variables, service_account_email, uri }] };
  },
  google_storage_project_service_account(_, { project }) {
    const email = `service-${project.number}@gs-project-accounts.iam.gserviceaccount.com`;
    return { id: email, email_address: email, member: `serviceAccount:${email}` };
  },
};

/** @throws ApiError if the data source finds no resource */
export function readData(type: string, block: Block, config: Values, cloud: Cloud): Values {
  const { project } = cloud;
  const located = {
    project: config.project ?? project.id,
    region: config.region ?? project.region,
  };
  const { planned } = plan(type, block, null, { ...config, ...located });
  const found = readers[type]?.(config, cloud);
  // Defaults apply only to new resources, so the values of an existing resource override them.
  return { ...withComputedValues(type, planned, project, found), ...found, ...given(config) };
}

const given = (config: Values): Values =>
  Object.fromEntries(Object.entries(config).filter(([, value]) => value !== null));
