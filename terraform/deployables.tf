# --- accounts ---------------------------------------------------------------

# The id of an invoker account has at most 30 characters, so a hash replaces the end of a long route name.
locals {
  names       = { for key in setunion(local.functions, local.has_release ? ["release"] : []) : key => "${var.name_prefix}-${key}" }
  short_names = { for key, name in local.names : key => length(name) <= 22 ? name : "${substr(name, 0, 15)}-${substr(sha1(name), 0, 6)}" }
}

resource "google_service_account" "deployable" {
  for_each = toset(keys(local.names))

  project      = var.project_id
  account_id   = "${var.name_prefix}-${each.key}"
  display_name = "Pub/Sub toolkit ${each.key}: ${each.key == "release" ? "publishes what is due" : "runs the function"}"

  lifecycle {
    precondition {
      condition     = length(local.names[each.key]) <= 30
      error_message = "The account ${local.names[each.key]} has more than 30 characters. With this name_prefix, a name in routes must have at most ${23 - length(var.name_prefix)} characters."
    }
  }

  depends_on = [module.services]
}

# --- functions and what is pushed to them -----------------------------------

locals {
  sources = { dedup = local.topics.final, fifo = local.topics.fifo, delay = local.topics.delayed }
  # The settings that differ between functions and their subscriptions. In front of a topic, dedup nacks only during an outage,
  # and a message that Pub/Sub then dead-letters is overtaken, so it gets the most attempts.
  deployed = merge(local.route_functions, {
    for name, enabled in local.enabled : name => {
      entry_point = name
      topic       = local.sources[name]
      filter      = null
      # The delay function cannot keep an order, and an early message that fifo nacks would block its predecessor.
      ordering              = name == "dedup" || (name == "fifo" && local.early == "park")
      max_delivery_attempts = name == "fifo" ? var.fifo.max_delivery_attempts : coalesce(var.subscription.max_delivery_attempts, lookup(local.sink_topics, name, null) == null ? 10 : 100)
      ack_deadline_seconds  = coalesce(var.subscription.ack_deadline_seconds, max(local.request_seconds[name], coalesce(var.functions.timeout_seconds, 0)))
      timeout_seconds       = coalesce(var.functions.timeout_seconds, min(local.request_seconds[name], coalesce(var.subscription.ack_deadline_seconds, 600)))
      retention_seconds     = coalesce(var.subscription.retention_seconds, 604800)
      max_instances         = var.functions.max_instances
    } if enabled
  })

  ca_file = "/etc/pubsub-toolkit/ca.pem"
  secrets = { for name in local.functions : name => name == "dedup" && local.uses_cache ? module.cache[0].secrets : {} }

  function_code = {
    bucket     = module.sources.bucket
    object     = try(module.sources.objects["functions"], "missing")
    builder_id = module.sources.builder_id
    repository = module.sources.repository
  }
}

# `/relay` of the delay function publishes the due messages that no task has released.
locals {
  scheduled = {
    dedup = contains(local.retrying, "dedup") ? ["sweep"] : []
    fifo  = ["sweep", "relay"]
    route = var.features.route_relay ? ["sweep", "relay"] : ["sweep"]
    delay = local.uses_handler ? ["relay"] : []
  }
}

module "subscription" {
  source   = "./modules/subscription"
  for_each = local.functions

  project_id                    = var.project_id
  name                          = local.names[each.key]
  topic_id                      = local.deployed[each.key].topic
  filter                        = local.deployed[each.key].filter
  ordering                      = local.deployed[each.key].ordering
  pubsub_agent                  = local.pubsub_agent
  push                          = module.function[each.key].push
  ack_deadline_seconds          = local.deployed[each.key].ack_deadline_seconds
  retention_seconds             = local.deployed[each.key].retention_seconds
  retain_acked_messages         = var.subscription.retain_acked_messages
  minimum_backoff_seconds       = var.subscription.minimum_backoff_seconds
  maximum_backoff_seconds       = var.subscription.maximum_backoff_seconds
  max_delivery_attempts         = local.deployed[each.key].max_delivery_attempts
  dead_letter_retention_seconds = var.subscription.dead_letter_retention_seconds
  dead_letter_publishers = {
    for who, account in google_service_account.deployable : who => account.member
    if who == each.key || (each.key == "delay" && who == "release" && local.uses_handler)
  }
  # A scheduled call acks the copies of resolved dead letters, which ends their alert.
  dead_letter_subscribers = {
    for who, account in google_service_account.deployable : who => account.member
    if who == each.key && length(local.scheduled[local.deployed[each.key].entry_point]) > 0
  }
  viewers = { (each.key) = google_service_account.deployable[each.key].member }
  labels  = var.labels

  depends_on = [module.services, module.topic, google_service_account_iam_member.push_tokens, google_service_account_iam_member.retries]
}

module "function" {
  source   = "./modules/functions"
  for_each = local.functions

  project_id      = var.project_id
  region          = var.region
  name            = local.short_names[each.key]
  long_name       = local.names[each.key]
  entry_point     = local.deployed[each.key].entry_point
  runtime         = var.runtime
  account_email   = google_service_account.deployable[each.key].email
  environment     = local.environment[each.key]
  timeout_seconds = local.deployed[each.key].timeout_seconds
  memory          = var.functions.memory
  cpu             = var.functions.cpu
  concurrency     = var.functions.concurrency
  max_instances   = local.deployed[each.key].max_instances
  ingress         = var.functions.ingress
  schedules       = { for path in local.scheduled[local.deployed[each.key].entry_point] : path => "/${path}" }
  source_code     = local.function_code
  labels          = var.labels

  # `doctor --live` reads this note, and then expects no job for `/relay`.
  schedule_note = contains(keys(local.routes), each.key) && !var.features.route_relay ? " (no relay)" : ""

  secret_environment = { for name, secret in local.secrets[each.key] : "REDIS_URL" => secret if name == "url" }
  secret_files       = { for name, secret in local.secrets[each.key] : local.ca_file => secret if name == "ca" }
  vpc_connector      = length(local.secrets[each.key]) > 0 ? module.cache[0].vpc_connector : local.postgres_connector

  # A function connects before it takes a request, and is not deployed where it may not.
  depends_on = [
    module.services,
    google_cloud_tasks_queue_iam_member.retries,
    google_cloud_tasks_queue_iam_member.retries_viewer,
    google_project_iam_member.datastore_user,
    google_pubsub_topic_iam_member.publisher,
    google_secret_manager_secret_iam_member.reader,
    google_cloud_run_v2_service_iam_member.sink,

    # Google creates the bucket gcf-v2-sources-… with a region's first function, and functions that race for it can fail with 409.
    # Terraform cannot order the instances of one module, so only the release function can go first.
    module.release_function,
  ]
}

# --- delay ------------------------------------------------------------------

locals {
  # App Engine calls two regions by other names than the rest of the cloud.
  app_engine_aliases  = { europe-west1 = "europe-west", us-central1 = "us-central" }
  app_engine_regions  = { for region, alias in local.app_engine_aliases : alias => region }
  app_engine_given    = coalesce(var.app_engine.location, var.region)
  app_engine_location = lookup(local.app_engine_aliases, local.app_engine_given, local.app_engine_given)
  app_engine_region   = lookup(local.app_engine_regions, local.app_engine_given, local.app_engine_given)
  app_engine_service  = coalesce(var.app_engine.service, var.app_engine.create ? "default" : "release")

  # A queue that dispatches more than is taken has its tasks refused, and waits longer before each of the next.
  releases_per_instance = 10
  release_concurrency   = min(var.functions.concurrency, local.releases_per_instance)
  release_capacity = {
    app_engine = var.app_engine.max_instances * local.releases_per_instance
    function   = var.functions.max_instances * local.release_concurrency
  }
  releases_per_queue = [for release in local.releases : max(1, floor(local.release_capacity[release] / (var.queues.count + var.queues.draining)))]
  dispatches         = min(var.queues.max_concurrent_dispatches, local.releases_per_queue...)

  # The function checks that a token is for its own URL, so it cannot wait for the one that Google reports. This one is known in advance.
  release_url    = "https://${var.name_prefix}-release-${data.google_project.this.number}.${var.region}.run.app"
  release_caller = local.uses_release_function ? module.release_function[0].invoker : null

  queue_region = coalesce(var.queues.region, local.uses_app_engine ? local.app_engine_region : var.region)
}

module "delay" {
  source = "./modules/delay"
  count  = var.features.delay ? 1 : 0

  project_id  = var.project_id
  region      = local.queue_region
  name        = "${var.name_prefix}-delay"
  queues      = merge(var.queues, { max_concurrent_dispatches = local.dispatches })
  enqueuer    = google_service_account.deployable["delay"].member
  environment = local.release_environment

  release = local.uses_handler ? {
    email  = google_service_account.deployable["release"].email
    member = google_service_account.deployable["release"].member
  } : null

  token_account = (
    local.uses_release_function ? { email = local.release_caller } :
    local.uses_handler ? null : { email = google_service_account.deployable["release"].email }
  )

  app_engine = local.uses_app_engine ? {
    create         = var.app_engine.create
    location       = local.app_engine_location
    service        = local.app_engine_service
    instance_class = var.app_engine.instance_class
    max_instances  = var.app_engine.max_instances
    max_requests   = local.releases_per_instance
    runtime        = var.runtime
    vpc_connector  = local.postgres_connector
    bucket         = module.sources.bucket
    object         = try(module.sources.objects["appengine"], "missing")

    grant_default_account = var.app_engine.grant_default_account
  } : null

  depends_on = [module.services]
}

module "release_function" {
  source = "./modules/functions"
  count  = local.uses_release_function ? 1 : 0

  project_id      = var.project_id
  region          = var.region
  name            = "${var.name_prefix}-release"
  entry_point     = "release"
  runtime         = var.runtime
  account_email   = google_service_account.deployable["release"].email
  environment     = local.release_function_environment
  timeout_seconds = local.deployed["delay"].timeout_seconds
  memory          = var.functions.memory
  cpu             = var.functions.cpu
  concurrency     = local.release_concurrency
  max_instances   = var.functions.max_instances
  ingress         = var.functions.ingress
  vpc_connector   = local.postgres_connector
  source_code     = local.function_code
  labels          = var.labels

  depends_on = [module.services, google_project_iam_member.datastore_user, google_pubsub_topic_iam_member.publisher]
}
