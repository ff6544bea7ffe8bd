data "google_project" "this" {
  project_id = var.project_id
}

locals {
  pubsub_agent = "serviceAccount:service-${data.google_project.this.number}@gcp-sa-pubsub.iam.gserviceaccount.com"

  pushed       = [for name, one in var.subscriptions : name if one.push_path != null]
  has_endpoint = var.endpoint != null
  has_queues   = var.release == null && var.queues.count > 0
  has_schedule = local.has_endpoint && var.schedule.enabled
  cloud_run    = try(var.endpoint.cloud_run, null)

  uses_postgres = var.postgres != null

  # Cloud Run's deterministic URL is known before the service exists, so the service can be given it.
  url = (
    !local.has_endpoint ? "https://missing.invalid" :
    local.cloud_run == null ? var.endpoint.url : "https://${local.cloud_run}-${data.google_project.this.number}.${var.region}.run.app"
  )
}

module "services" {
  source = "../services"

  project_id = var.project_id
  services = !var.enable_apis ? [] : concat(
    ["iam.googleapis.com", "pubsub.googleapis.com"],
    local.uses_postgres ? ["secretmanager.googleapis.com", "sqladmin.googleapis.com"] : ["firestore.googleapis.com"],
    local.has_queues || var.release != null ? ["cloudtasks.googleapis.com"] : [],
    local.has_schedule ? ["cloudscheduler.googleapis.com"] : [],
    local.cloud_run == null ? [] : ["run.googleapis.com"],
    local.has_alerts ? ["monitoring.googleapis.com", "telemetry.googleapis.com"] : [],
  )
}

# --- accounts ---------------------------------------------------------------

resource "google_service_account" "service" {
  count = var.service_account.create ? 1 : 0

  project      = var.project_id
  account_id   = "${var.name}-service"
  display_name = "${var.name}: runs the service"

  depends_on = [module.services]
}

resource "google_service_account" "invoker" {
  count = local.has_endpoint ? 1 : 0

  project      = var.project_id
  account_id   = "${var.name}-invoker"
  display_name = "${var.name}: pushes, tasks and the schedule call the service as this account"

  depends_on = [module.services]
}

locals {
  account = var.service_account.create ? google_service_account.service[0].email : var.service_account.email
  member  = "serviceAccount:${local.account}"
  # Without an endpoint a rule refuses everything that would use it.
  invoker = try(google_service_account.invoker[0].email, "missing@${var.project_id}.iam.gserviceaccount.com")
}

# --- state ------------------------------------------------------------------

locals {
  definitions = jsondecode(file("${path.module}/../../firestore.indexes.json"))
}

# With Postgres it creates nothing. A count would change the addresses that users import to.
module "firestore" {
  source = "../firestore"

  project_id        = var.project_id
  create            = var.firestore.create && !local.uses_postgres
  name              = var.firestore.name
  location          = coalesce(var.firestore.location, var.region)
  delete_on_destroy = var.firestore.delete_on_destroy
  collection_prefix = var.firestore.collection_prefix
  definitions = {
    indexes        = [for index in local.definitions.indexes : index if var.firestore.indexes && !local.uses_postgres]
    fieldOverrides = [for override in local.definitions.fieldOverrides : override if var.firestore.indexes && !local.uses_postgres]
  }

  depends_on = [module.services]
}

module "postgres" {
  source = "../postgres"
  count  = local.uses_postgres ? 1 : 0

  project_id      = var.project_id
  name            = var.name
  connection_name = var.postgres.connection_name
  secret          = var.postgres.secret
  members         = { service = local.member }

  depends_on = [module.services]
}

# --- topics and subscriptions -----------------------------------------------

locals {
  dead_letter = "${var.name}-dead-letter"
  probe       = "${var.name}-probe"

  topics = merge(var.topics, { for name in [local.dead_letter, local.probe] : name => { create = true, publish = true } })
  topic_ids = {
    for name in distinct(concat(keys(local.topics), [for one in values(var.subscriptions) : one.topic])) :
    name => startswith(name, "projects/") ? name : "projects/${var.project_id}/topics/${name}"
  }
}

module "topic" {
  source   = "../topic"
  for_each = toset([for name, topic in local.topics : name if topic.create])

  project_id = var.project_id
  name       = each.key
  labels     = var.labels

  depends_on = [module.services]
}

# A drained subscription is replaced if it differs from an explicit `ordering`.
data "google_pubsub_subscription" "drained" {
  for_each = { for name, one in var.subscriptions : name => one if one.ordering != null && contains(var.drained, "subscriptions.${name}") }

  project = var.project_id
  name    = each.key
}

# A push subscription is created before the service, which looks it up when it starts. Pub/Sub retries the pushes until then.
module "subscription" {
  source   = "../subscription"
  for_each = var.subscriptions

  project_id              = var.project_id
  name                    = each.key
  topic_id                = local.topic_ids[each.value.topic]
  pubsub_agent            = local.pubsub_agent
  push                    = each.value.push_path == null ? null : { endpoint = "${local.url}${each.value.push_path}", account = local.invoker, audience = local.url }
  filter                  = each.value.filter
  ordering                = each.value.ordering != false
  replace                 = try(data.google_pubsub_subscription.drained[each.key].enable_message_ordering != each.value.ordering, false)
  exactly_once            = each.value.exactly_once
  ack_deadline_seconds    = each.value.ack_deadline_seconds
  retention_seconds       = each.value.retention_seconds
  retain_acked_messages   = each.value.retain_acked_messages
  minimum_backoff_seconds = each.value.minimum_backoff_seconds
  maximum_backoff_seconds = each.value.maximum_backoff_seconds
  max_delivery_attempts   = each.value.max_delivery_attempts
  own_dead_letters        = false
  dead_letter_topic_id    = local.topic_ids[local.dead_letter]
  viewers                 = { service = local.member }
  subscribers             = each.value.push_path == null ? { service = local.member } : {}
  labels                  = var.labels

  depends_on = [
    module.services, module.topic, module.own_subscription,
    google_pubsub_topic_iam_member.dead_letter_agent, google_service_account_iam_member.push_tokens,
  ]
}

# One keeps the dead letters for 31 days; `pubsub-toolkit doctor --live` receives its own messages from the other.
module "own_subscription" {
  source = "../subscription"
  for_each = {
    dead_letter = { name = local.dead_letter, ack_deadline_seconds = 60, retention_seconds = 2678400, members = {} }
    probe       = { name = local.probe, ack_deadline_seconds = 10, retention_seconds = 600, members = { service = local.member } }
  }

  project_id              = var.project_id
  name                    = each.value.name
  topic_id                = local.topic_ids[each.value.name]
  pubsub_agent            = local.pubsub_agent
  ack_deadline_seconds    = each.value.ack_deadline_seconds
  retention_seconds       = each.value.retention_seconds
  minimum_backoff_seconds = 1
  maximum_backoff_seconds = 10
  max_delivery_attempts   = 0
  own_dead_letters        = false
  viewers                 = each.value.members
  subscribers             = each.value.members
  labels                  = merge(var.labels, each.key == "probe" ? local.holder_labels : {})

  depends_on = [module.services, module.topic]
}

# --- queues and schedule ----------------------------------------------------

module "queues" {
  source = "../delay"
  count  = local.has_queues ? 1 : 0

  project_id     = var.project_id
  region         = var.region
  name           = "${var.name}-tasks"
  queues         = var.queues
  enqueuer       = local.member
  enqueuer_views = true
  token_account  = { email = local.invoker }

  depends_on = [module.services]
}

resource "google_cloud_scheduler_job" "work" {
  count = local.has_schedule ? 1 : 0

  project          = var.project_id
  region           = var.region
  name             = "${var.name}-work"
  description      = "Calls ptk.work of ${var.name}: one pass of its background work"
  schedule         = var.schedule.cron
  time_zone        = "Etc/UTC"
  attempt_deadline = "180s"

  http_target {
    uri         = "${local.url}${var.schedule.path}"
    http_method = "POST"

    oidc_token {
      audience              = local.url
      service_account_email = local.invoker
    }
  }

  depends_on = [module.services, google_cloud_run_v2_service_iam_member.invoker]
}
