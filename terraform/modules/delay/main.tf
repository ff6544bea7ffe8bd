locals {
  has_app_engine = var.app_engine != null

  # A deleted name stays taken for days, so a new generation has other names.
  names = [for index in range(var.queues.count + var.queues.draining) : "${var.name}-${var.queues.generation}-${index}"]

  # A new queue's `id` is unknown in the plan, and the provider fails to update a function that has an unknown variable.
  all      = [for name in local.names : "projects/${var.project_id}/locations/${var.region}/queues/${google_cloud_tasks_queue.this[name].name}"]
  active   = slice(local.all, 0, var.queues.count)
  draining = slice(local.all, var.queues.count, length(local.all))

  # Of a queue that only empties itself the release takes the calls, and makes the further tasks of a long delay in another one.
  queue_environment = merge(
    { TASK_QUEUES = join(",", local.active) },
    var.queues.draining > 0 ? { DRAINING_QUEUES = join(",", local.draining) } : {},
  )

  # Both make tasks, the release the further ones of a long delay; the function also takes away what was replaced.
  enqueuers = var.release == null ? { delay = var.enqueuer } : { delay = var.enqueuer, release = var.release.member }
  grants = merge([
    for name in local.names : { for who, member in local.enqueuers : "${who} ${name}" => { queue = name, member = member } }
  ]...)
}

# --- queues -----------------------------------------------------------------

resource "google_cloud_tasks_queue" "this" {
  for_each = toset(local.names)

  project  = var.project_id
  location = var.region
  name     = each.key

  dynamic "app_engine_routing_override" {
    for_each = local.has_app_engine ? [var.app_engine.service] : []
    content {
      service = app_engine_routing_override.value
    }
  }

  rate_limits {
    max_dispatches_per_second = var.queues.max_dispatches_per_second
    max_concurrent_dispatches = var.queues.max_concurrent_dispatches
  }

  # A queue that gives up drops the task, and with it the message, also after attempts that reached nobody. So it never does: the release gives up, and
  # leaves a dead letter or another task.
  retry_config {
    max_attempts       = -1
    max_retry_duration = "0s"
    min_backoff        = "1s"
    max_backoff        = "300s"
    max_doublings      = 8
  }

  stackdriver_logging_config {
    sampling_ratio = 0.1
  }

  depends_on = [google_app_engine_application.this]
}

resource "google_cloud_tasks_queue_iam_member" "enqueuer" {
  for_each = local.grants

  project  = var.project_id
  location = var.region
  name     = google_cloud_tasks_queue.this[each.value.queue].name
  role     = "roles/cloudtasks.enqueuer"
  member   = each.value.member
}

resource "google_cloud_tasks_queue_iam_member" "deleter" {
  for_each = toset(local.names)

  project  = var.project_id
  location = var.region
  name     = google_cloud_tasks_queue.this[each.key].name
  role     = "roles/cloudtasks.taskDeleter"
  member   = var.enqueuer
}

resource "google_cloud_tasks_queue_iam_member" "viewer" {
  for_each = toset(var.enqueuer_views ? local.names : [])

  project  = var.project_id
  location = var.region
  name     = google_cloud_tasks_queue.this[each.key].name
  role     = "roles/cloudtasks.viewer"
  member   = var.enqueuer
}

# --- tasks that carry a token -----------------------------------------------

# Who makes a task that carries a token of an account must be allowed to act as it.
resource "google_service_account_iam_member" "enqueuer" {
  count = var.token_account == null ? 0 : 1

  service_account_id = "projects/${var.project_id}/serviceAccounts/${var.token_account.email}"
  role               = "roles/iam.serviceAccountUser"
  member             = var.enqueuer
}

resource "google_service_account_iam_member" "release" {
  count = var.token_account == null || var.release == null ? 0 : 1

  service_account_id = "projects/${var.project_id}/serviceAccounts/${var.token_account.email}"
  role               = "roles/iam.serviceAccountUser"
  member             = var.release.member
}

# --- App Engine -------------------------------------------------------------

resource "google_app_engine_application" "this" {
  count = try(var.app_engine.create, false) ? 1 : 0

  project     = var.project_id
  location_id = var.app_engine.location

  timeouts {
    create = "20m"
  }
}

# One fixed version: new code replaces it in place, and no traffic has to be moved.
resource "google_app_engine_standard_app_version" "release" {
  count = local.has_app_engine ? 1 : 0

  project          = var.project_id
  service          = var.app_engine.service
  version_id       = "live"
  runtime          = var.app_engine.runtime
  service_account  = var.release.email
  instance_class   = var.app_engine.instance_class
  inbound_services = ["INBOUND_SERVICE_WARMUP"]
  env_variables    = merge(var.environment, local.queue_environment)

  entrypoint {
    shell = "node app.mjs"
  }

  deployment {
    zip {
      source_url = "https://storage.googleapis.com/${var.app_engine.bucket}/${var.app_engine.object}"
    }
  }

  dynamic "vpc_access_connector" {
    for_each = var.app_engine.vpc_connector == null ? [] : [var.app_engine.vpc_connector]
    content {
      name = vpc_access_connector.value
    }
  }

  automatic_scaling {
    max_concurrent_requests = var.app_engine.max_requests

    standard_scheduler_settings {
      min_instances = 0
      max_instances = var.app_engine.max_instances
    }
  }

  # The default service of an application can never be deleted.
  delete_service_on_destroy = var.app_engine.service != "default"
  noop_on_destroy           = var.app_engine.service == "default"

  depends_on = [
    google_app_engine_application.this,
    google_project_iam_member.build_image,
    google_project_iam_member.build_log,
    google_storage_bucket_iam_member.build_archive,
    google_storage_bucket_iam_member.build_staging,
  ]
}

# Google does not document whether a version with an account of its own is built as that account or as the application's default one, and in
# organizations created since May 2024 the default one has no role. So both get what a build needs.
locals {
  builders = !local.has_app_engine ? {} : merge(
    { release = var.release.member },
    var.app_engine.grant_default_account ? { default = "serviceAccount:${var.project_id}@appspot.gserviceaccount.com" } : {},
  )
}

resource "google_storage_bucket_iam_member" "build_archive" {
  for_each = local.builders

  bucket = var.app_engine.bucket
  role   = "roles/storage.objectViewer"
  member = each.value

  # The default account and the staging bucket are created with the application.
  depends_on = [google_app_engine_application.this]
}

# Cloud Build refuses a build whose account may not read this bucket's settings and write to it.
resource "google_storage_bucket_iam_member" "build_staging" {
  for_each = local.builders

  bucket = try(google_app_engine_application.this[0].code_bucket, "staging.${var.project_id}.appspot.com")
  role   = "roles/storage.admin"
  member = each.value
}

resource "google_project_iam_member" "build_image" {
  for_each = local.builders

  project = var.project_id
  role    = "roles/artifactregistry.writer"
  member  = each.value

  depends_on = [google_app_engine_application.this]
}

resource "google_project_iam_member" "build_log" {
  for_each = local.builders

  project = var.project_id
  role    = "roles/logging.logWriter"
  member  = each.value

  depends_on = [google_app_engine_application.this]
}

moved {
  from = google_storage_bucket_iam_member.release[0]
  to   = google_storage_bucket_iam_member.build_archive["release"]
}

moved {
  from = google_project_iam_member.release_image[0]
  to   = google_project_iam_member.build_image["release"]
}

moved {
  from = google_project_iam_member.release_log[0]
  to   = google_project_iam_member.build_log["release"]
}

# A task that calls App Engine may be made only by who may see the application.
resource "google_project_iam_member" "app_engine_viewer" {
  for_each = local.has_app_engine ? local.enqueuers : {}

  project = var.project_id
  role    = "roles/appengine.appViewer"
  member  = each.value
}
