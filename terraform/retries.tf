# Pub/Sub slows a whole push subscription for each nack. With a queue, routes, dedup and fifo store a failed message, ack it, and create a task that wakes them for its retry.

locals {
  # With enable_apis = false, Cloud Tasks and Cloud Scheduler are known to be enabled only if a release service uses them.
  stores_retries = coalesce(var.features.stored_retries, var.enable_apis || local.uses_handler)

  dedup_has_database = (!local.uses_cache || var.cache.two_tier) && lookup(var.settings.dedup, "DEDUP_MODE", "lease") != "off"
  retrying           = setunion(keys(local.routes), [for name in local.functions : name if local.stores_retries && (name == "fifo" || (name == "dedup" && local.dedup_has_database))])

  # A backlog of retries may take three quarters of a function's requests. That is enough for Cloud Run to add instances, and leaves the rest to pushes.
  retry_dispatches = { for name in local.retrying : name => min(1000, max(1, floor(0.75 * local.deployed[name].max_instances * var.functions.concurrency))) }

  retry_environment = {
    for name in concat(["dedup", "fifo"], keys(local.routes)) : name => merge(
      { SUBSCRIPTION = "${var.name_prefix}-${name}" },
      contains(local.retrying, name) ? { TASK_QUEUES = "projects/${var.project_id}/locations/${local.queue_region}/queues/${google_cloud_tasks_queue.retries[name].name}" } : {},
    )
  }
}

# A task holds no message, and the scheduled sweep replaces a lost one. So this queue may be replaced at any time.
resource "google_cloud_tasks_queue" "retries" {
  for_each = local.retrying

  project  = var.project_id
  location = local.queue_region
  name     = "${var.name_prefix}-${each.key}-retries-${var.queues.generation}"

  # All retries that are due in the same second share a task. During a backlog, the function adds tasks up to the limit of concurrent dispatches.
  rate_limits {
    max_dispatches_per_second = min(500, max(10, local.retry_dispatches[each.key]))
    max_concurrent_dispatches = local.retry_dispatches[each.key]
  }

  retry_config {
    max_attempts       = -1
    max_retry_duration = "0s"
    min_backoff        = "1s"
    max_backoff        = "300s"
    max_doublings      = 8
  }

  depends_on = [module.services]
}

resource "google_cloud_tasks_queue_iam_member" "retries" {
  for_each = local.retrying

  project  = var.project_id
  location = google_cloud_tasks_queue.retries[each.key].location
  name     = google_cloud_tasks_queue.retries[each.key].name
  role     = "roles/cloudtasks.enqueuer"
  member   = google_service_account.deployable[each.key].member
}

# The function checks that its queue exists.
resource "google_cloud_tasks_queue_iam_member" "retries_viewer" {
  for_each = local.retrying

  project  = var.project_id
  location = google_cloud_tasks_queue.retries[each.key].location
  name     = google_cloud_tasks_queue.retries[each.key].name
  role     = "roles/cloudtasks.viewer"
  member   = google_service_account.deployable[each.key].member
}

# A task calls the function with the token of its subscription.
resource "google_service_account_iam_member" "retries" {
  for_each = local.retrying

  service_account_id = "projects/${var.project_id}/serviceAccounts/${module.function[each.key].invoker}"
  role               = "roles/iam.serviceAccountUser"
  member             = google_service_account.deployable[each.key].member
}
