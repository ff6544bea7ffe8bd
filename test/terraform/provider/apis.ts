import { ApiError, type Cloud } from './cloud.ts';

/** The APIs that must be enabled before a resource can be created, by resource type prefix. */
const needed: Readonly<Record<string, readonly string[]>> = {
  google_app_engine_: ['appengine'],
  google_app_engine_standard_app_version: ['cloudbuild'],
  google_artifact_registry_: ['artifactregistry'],
  google_cloud_run_v2_: ['run'],
  google_cloud_scheduler_: ['cloudscheduler'],
  google_cloud_tasks_: ['cloudtasks'],
  google_cloudfunctions2_: ['cloudfunctions', 'artifactregistry', 'cloudbuild', 'run'],
  google_compute_: ['compute'],
  google_eventarc_: ['eventarc'],
  google_firestore_: ['firestore'],
  google_logging_: ['logging'],
  google_memorystore_: ['memorystore', 'networkconnectivity', 'serviceconsumermanagement'],
  google_monitoring_: ['monitoring'],
  google_network_connectivity_: ['networkconnectivity'],
  google_project_iam_custom_role: ['iam'],
  google_pubsub_: ['pubsub'],
  google_redis_: ['redis'],
  google_secret_manager_: ['secretmanager'],
  google_service_account: ['iam'],
  google_service_networking_: ['servicenetworking'],
  google_storage_: ['storage'],
  google_vpc_access_: ['vpcaccess', 'compute'],
};

export const apisOf = (type: string): readonly string[] =>
  Object.entries(needed).flatMap(([prefix, apis]) =>
    type.startsWith(prefix) ? apis.map((api) => `${api}.googleapis.com`) : [],
  );

export const everyApi: readonly string[] = [...new Set(Object.keys(needed).flatMap(apisOf))];

/** @throws ApiError that names the first API that is not enabled at this moment */
export function needApis(type: string, cloud: Cloud): void {
  const services = [...cloud.all(), ...cloud.outside()].filter(
    (resource) => resource.type === 'google_project_service',
  );
  const missing = apisOf(type).find(
    (api) => !services.some(({ values }) => values.service === api),
  );
  if (missing)
    throw new ApiError(
      `403: ${missing} has not been used in project ${cloud.project.id} before or it is disabled; ${type} needs it`,
    );
}
