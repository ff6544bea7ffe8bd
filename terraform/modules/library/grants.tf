# Each grant adds one member, on the one resource where Google allows that. The modules add those on subscriptions and on the service's own queues.

locals {
  published = { for name, topic in local.topics : name => split("/", local.topic_ids[name]) if topic.publish }
}

resource "google_pubsub_topic_iam_member" "publisher" {
  for_each = local.published

  project = each.value[1]
  topic   = each.value[3]
  role    = "roles/pubsub.publisher"
  member  = local.member

  depends_on = [module.topic]
}

resource "google_pubsub_topic_iam_member" "viewer" {
  for_each = local.published

  project = each.value[1]
  topic   = each.value[3]
  role    = "roles/pubsub.viewer"
  member  = local.member

  depends_on = [module.topic]
}

resource "google_pubsub_schema_iam_member" "viewer" {
  for_each = toset([for schema in var.schemas : startswith(schema, "projects/") ? schema : "projects/${var.project_id}/schemas/${schema}"])

  project = split("/", each.key)[1]
  schema  = split("/", each.key)[3]
  role    = "roles/pubsub.viewer"
  member  = local.member

  depends_on = [module.services]
}

moved {
  from = google_project_iam_member.datastore_user
  to   = google_project_iam_member.datastore_user[0]
}

# A grant takes minutes to propagate, so it does not wait for the indexes.
resource "google_project_iam_member" "datastore_user" {
  count = local.uses_postgres ? 0 : 1

  project = var.project_id
  role    = "roles/datastore.user"
  member  = local.member

  condition {
    title      = "only-the-database-of-${var.name}"
    expression = "resource.name == \"projects/${var.project_id}/databases/${var.firestore.name}\""
  }

  depends_on = [module.services]
}

resource "google_project_iam_member" "metric_writer" {
  count = local.has_alerts ? 1 : 0

  project = var.project_id
  role    = "roles/monitoring.metricWriter"
  member  = local.member
}

# Google's OTLP endpoint also requires `serviceusage.services.use` on the quota project.
resource "google_project_iam_member" "metric_quota" {
  count = local.has_alerts ? 1 : 0

  project = var.project_id
  role    = "roles/serviceusage.serviceUsageConsumer"
  member  = local.member
}

# --- Pub/Sub, and calls of the service --------------------------------------

resource "google_pubsub_topic_iam_member" "dead_letter_agent" {
  count = anytrue([for one in values(var.subscriptions) : one.max_delivery_attempts > 0]) ? 1 : 0

  project = var.project_id
  topic   = module.topic[local.dead_letter].topic.name
  role    = "roles/pubsub.publisher"
  member  = local.pubsub_agent
}

resource "google_service_account_iam_member" "push_tokens" {
  count = length(local.pushed) > 0 ? 1 : 0

  service_account_id = "projects/${var.project_id}/serviceAccounts/${local.invoker}"
  role               = "roles/iam.serviceAccountTokenCreator"
  member             = local.pubsub_agent

  depends_on = [module.services]
}

resource "google_cloud_run_v2_service_iam_member" "invoker" {
  count = local.cloud_run != null && try(var.endpoint.grant_invoker, false) ? 1 : 0

  project  = var.project_id
  location = var.region
  name     = local.cloud_run
  role     = "roles/run.invoker"
  member   = "serviceAccount:${local.invoker}"

  depends_on = [module.services, var.cloud_run_depends_on]
}

# --- the release of the root module -----------------------------------------

locals {
  release_kind   = try(var.release.kind, "none")
  release_queues = [for queue in var.release == null ? [] : var.release.queues : split("/", queue)]

  # The tasks that wake a push subscription carry a token of its account.
  token_accounts = var.release == null ? {} : merge(
    local.release_kind == "function" ? { release = var.release.caller } : {},
    length(local.pushed) > 0 ? { invoker = local.invoker } : {},
  )
}

resource "google_pubsub_topic_iam_member" "release" {
  for_each = { for name, topic in local.published : name => topic if var.release != null && name != local.dead_letter }

  project = each.value[1]
  topic   = each.value[3]
  role    = "roles/pubsub.publisher"
  member  = "serviceAccount:${var.release.account}"

  depends_on = [module.topic]
}

resource "google_cloud_tasks_queue_iam_member" "enqueuer" {
  count = length(local.release_queues)

  project  = local.release_queues[count.index][1]
  location = local.release_queues[count.index][3]
  name     = local.release_queues[count.index][5]
  role     = "roles/cloudtasks.enqueuer"
  member   = local.member
}

resource "google_cloud_tasks_queue_iam_member" "deleter" {
  count = length(local.release_queues)

  project  = google_cloud_tasks_queue_iam_member.enqueuer[count.index].project
  location = google_cloud_tasks_queue_iam_member.enqueuer[count.index].location
  name     = local.release_queues[count.index][5]
  role     = "roles/cloudtasks.taskDeleter"
  member   = local.member
}

resource "google_cloud_tasks_queue_iam_member" "viewer" {
  count = length(local.release_queues)

  project  = google_cloud_tasks_queue_iam_member.enqueuer[count.index].project
  location = google_cloud_tasks_queue_iam_member.enqueuer[count.index].location
  name     = local.release_queues[count.index][5]
  role     = "roles/cloudtasks.viewer"
  member   = local.member
}

resource "google_service_account_iam_member" "task_tokens" {
  for_each = local.token_accounts

  service_account_id = "projects/${var.project_id}/serviceAccounts/${each.value}"
  role               = "roles/iam.serviceAccountUser"
  member             = local.member
}

resource "google_project_iam_member" "app_engine_viewer" {
  count = local.release_kind == "app_engine" ? 1 : 0

  project = var.project_id
  role    = "roles/appengine.appViewer"
  member  = local.member
}
