data "google_project" "this" {
  project_id = var.project_id
}

locals {
  pubsub_agent = "serviceAccount:service-${data.google_project.this.number}@gcp-sa-pubsub.iam.gserviceaccount.com"

  # Routes deduplicate, so beside them the dedup function is deployed only if an input asks for it.
  configures_dedup = anytrue([
    var.features.keep_dedup,
    var.sinks.dedup != null,
    var.dedup_backend != "firestore",
    length(var.settings.dedup) > 0,
    var.topics.final == null ? false : !contains([for topic in local.route_topics : basename(topic)], basename(var.topics.final)),
  ])
  enabled = {
    dedup = var.features.dedup && (!local.has_routes || local.configures_dedup)
    fifo  = var.features.fifo
    delay = var.features.delay
  }

  functions             = toset(concat([for name, enabled in local.enabled : name if enabled], keys(local.routes)))
  has_release           = var.features.delay
  uses_handler          = var.features.delay && var.delay.mode == "handler"
  releases              = local.uses_handler ? compact([var.delay.release, var.delay.draining_release]) : []
  uses_app_engine       = contains(local.releases, "app_engine")
  uses_release_function = contains(local.releases, "function")
  uses_cache            = local.enabled.dedup && var.dedup_backend != "firestore"

  # The deployables that keep state in the database.
  database_users = setsubtract(
    setunion(local.functions, local.uses_handler ? ["release"] : []),
    local.uses_cache && !var.cache.two_tier ? ["dedup"] : [],
  )
  uses_postgres  = var.postgres != null
  uses_firestore = length(local.database_users) > 0 && !local.uses_postgres
}

# --- APIs -------------------------------------------------------------------

locals {
  apis = concat(
    [
      "artifactregistry.googleapis.com", "cloudbuild.googleapis.com", "cloudfunctions.googleapis.com", "iam.googleapis.com",
      "pubsub.googleapis.com", "run.googleapis.com", "storage.googleapis.com",
    ],
    local.uses_firestore ? ["firestore.googleapis.com"] : [],
    local.uses_postgres ? ["secretmanager.googleapis.com", "sqladmin.googleapis.com"] : [],
    local.uses_cache ? ["compute.googleapis.com", "secretmanager.googleapis.com", "vpcaccess.googleapis.com"] : [],
    local.uses_cache && var.dedup_backend == "redis" ? ["redis.googleapis.com"] : [],
    local.uses_cache && var.dedup_backend == "valkey" ? ["memorystore.googleapis.com", "networkconnectivity.googleapis.com", "serviceconsumermanagement.googleapis.com"] : [],
    var.features.delay || length(local.retrying) > 0 ? ["cloudtasks.googleapis.com"] : [],
    local.uses_app_engine ? ["appengine.googleapis.com"] : [],
    var.features.fifo || local.uses_handler || length(local.retrying) > 0 ? ["cloudscheduler.googleapis.com"] : [],
    var.features.observability ? ["logging.googleapis.com", "monitoring.googleapis.com"] : [],
  )
}

module "services" {
  source = "./modules/services"

  project_id = var.project_id
  services   = var.enable_apis ? local.apis : []
}

# --- code -------------------------------------------------------------------

locals {
  archives = {
    functions = coalesce(var.source_archives.functions, "${path.module}/../dist/deploy/functions.zip")
    appengine = coalesce(var.source_archives.appengine, "${path.module}/../dist/deploy/appengine.zip")
  }
  needed_archives = { for component, path in local.archives : component => path if component != "appengine" || local.uses_app_engine }
}

module "sources" {
  source = "./modules/sources"

  project_id  = var.project_id
  region      = var.region
  name_prefix = var.name_prefix
  # A precondition reports a missing archive and names its variable.
  archives = { for component, path in local.needed_archives : component => path if fileexists(path) }
  labels   = var.labels

  depends_on = [module.services]
}

# --- state ------------------------------------------------------------------

locals {
  definitions = jsondecode(file("${path.module}/firestore.indexes.json"))

  # Dedup alone touches only these collections, unless its handler sends through the outbox.
  needs_all   = local.has_routes || var.features.fifo || var.features.delay || lookup(var.settings.dedup, "DEDUP_MODE", "lease") == "inbox"
  collections = local.needs_all ? distinct(local.definitions.fieldOverrides[*].collectionGroup) : ["ptk-dedup", "ptk-duplicates", "ptk-services", "ptk-retries", "ptk-dead-letters", "ptk-payloads"]
}

module "firestore" {
  source = "./modules/firestore"
  count  = local.uses_firestore ? 1 : 0

  project_id        = var.project_id
  create            = var.firestore.create
  name              = var.firestore.name
  location          = coalesce(var.firestore.location, var.region)
  delete_on_destroy = var.firestore.delete_on_destroy
  collection_prefix = var.firestore.collection_prefix
  definitions = {
    indexes        = [for index in local.definitions.indexes : index if var.firestore.indexes && contains(local.collections, index.collectionGroup)]
    fieldOverrides = [for override in local.definitions.fieldOverrides : override if var.firestore.indexes && contains(local.collections, override.collectionGroup)]
  }

  depends_on = [module.services]
}

module "postgres" {
  source = "./modules/postgres"
  count  = local.uses_postgres ? 1 : 0

  project_id      = var.project_id
  name            = var.name_prefix
  connection_name = var.postgres.connection_name
  secret          = var.postgres.secret
  members         = { for who in local.database_users : who => google_service_account.deployable[who].member }

  depends_on = [module.services]
}

locals {
  postgres_connector = try(var.postgres.vpc_connector, null)

  # A precondition rejects a version that belongs to the other engine.
  cache_version = try(startswith(var.cache.version, "${upper(var.dedup_backend)}_"), false) ? var.cache.version : null
}

module "cache" {
  source = "./modules/cache"
  count  = local.uses_cache ? 1 : 0

  project_id        = var.project_id
  region            = var.region
  name              = "${var.name_prefix}-dedup"
  name_prefix       = var.name_prefix
  engine            = var.dedup_backend
  existing          = local.reads_cache ? local.existing_caches[0] : null
  create            = var.cache.create
  network           = local.reads_cache ? basename(local.existing_caches[0].endpoint.network) : var.cache.network
  subnetwork        = var.cache.subnetwork
  connection_policy = var.cache.connection_policy
  vpc_connector     = var.cache.vpc_connector
  connector_cidr    = var.cache.connector_cidr
  memory_size_gb    = var.cache.memory_size_gb
  node_type         = var.cache.node_type
  tier              = var.cache.tier
  engine_version    = local.cache_version
  replica_count     = var.cache.replica_count
  labels            = var.labels

  depends_on = [module.services]
}

# --- topics -----------------------------------------------------------------

locals {
  sink_topics = {
    for name in ["dedup", "fifo"] : name => (
      var.sinks[name] == null ? "${var.name_prefix}-${name}-out" : startswith(var.sinks[name], "topic:") ? trimprefix(var.sinks[name], "topic:") : null
    )
  }

  uses_final = local.enabled.dedup || var.features.delay || (var.features.fifo && var.topics.fifo == null)
  own_topics = {
    # Behind another topics.final it stays for what still waits for it, as long as delay.target_topics names it.
    final     = { name = "${var.name_prefix}-final", made = local.uses_final && (var.topics.final == null || contains(local.target_topics, "projects/${var.project_id}/topics/${var.name_prefix}-final")), retention_seconds = null }
    delayed   = { name = "${var.name_prefix}-delayed", made = var.features.delay && var.topics.delayed == null, retention_seconds = null }
    dedup_out = { name = "${var.name_prefix}-dedup-out", made = local.enabled.dedup && var.sinks.dedup == null, retention_seconds = 86400 }
    probe     = { name = "${var.name_prefix}-probe", made = local.uses_handler, retention_seconds = null }
    fifo_out  = { name = "${var.name_prefix}-fifo-out", made = var.features.fifo && var.sinks.fifo == null, retention_seconds = 86400 }
  }
  made_topics = merge(
    # A topic that a route reads outlives the function for which it was created.
    {
      for key, topic in local.own_topics : key => topic
      if topic.made || contains(local.created_route_topics, topic.name) || (contains(values(local.route_topics), "projects/${var.project_id}/topics/${topic.name}") && !contains([for given in compact(values(var.topics)) : basename(given)], topic.name))
    },
    {
      for topic in local.created_route_topics :
      "routes/${topic}" => { name = topic, retention_seconds = null } if !contains(values(local.own_topics)[*].name, topic)
    },
  )

  # Full names, by what a topic is for; null where nothing uses it.
  short_topics = {
    final     = local.uses_final ? coalesce(var.topics.final, "${var.name_prefix}-final") : null
    fifo      = var.features.fifo ? coalesce(var.topics.fifo, var.topics.final, "${var.name_prefix}-final") : null
    delayed   = var.features.delay ? coalesce(var.topics.delayed, "${var.name_prefix}-delayed") : null
    dedup_out = local.enabled.dedup ? local.sink_topics.dedup : null
    fifo_out  = var.features.fifo ? local.sink_topics.fifo : null
  }
  topics = {
    for key, topic in local.short_topics : key =>
    topic == null ? null : startswith(topic, "projects/") ? topic : "projects/${var.project_id}/topics/${topic}"
  }
  probe_topic   = "projects/${var.project_id}/topics/${var.name_prefix}-probe"
  target_topics = [for topic in var.delay.target_topics : startswith(topic, "projects/") ? topic : "projects/${var.project_id}/topics/${topic}"]
  delay_targets = distinct(concat(local.target_topics, values(local.route_topics)))

  made_topic_ids = [for topic in values(local.made_topics) : "projects/${var.project_id}/topics/${topic.name}"]
  used_topics    = toset(compact(concat(values(local.topics), local.delay_targets, local.relay_topics, flatten(values(local.lanes)))))
}

module "topic" {
  source   = "./modules/topic"
  for_each = local.made_topics

  project_id = var.project_id
  name       = each.value.name
  labels     = var.labels

  # An output topic starts without subscribers. Retention lets a new subscription seek back one day.
  retention_seconds = each.value.retention_seconds

  depends_on = [module.services]
}

# `pubsub-toolkit doctor --live` sends its own messages here.
module "probe" {
  source = "./modules/subscription"
  count  = local.uses_handler ? 1 : 0

  project_id              = var.project_id
  name                    = "${var.name_prefix}-probe"
  topic_id                = module.topic["probe"].topic.id
  pubsub_agent            = local.pubsub_agent
  ack_deadline_seconds    = 10
  retention_seconds       = 600
  minimum_backoff_seconds = 1
  maximum_backoff_seconds = 10
  max_delivery_attempts   = 0
  own_dead_letters        = false
  labels                  = var.labels
}

# --- observability ----------------------------------------------------------

module "observability" {
  source = "./modules/observability"
  count  = var.features.observability ? 1 : 0

  project_id                = var.project_id
  name_prefix               = var.name_prefix
  notification_channels     = var.notification_channels
  thresholds                = var.alerts
  functions                 = { for name, function in module.function : name => function.name }
  subscriptions             = { for name, subscription in module.subscription : name => subscription.name }
  dead_letter_subscriptions = { for name, subscription in module.subscription : name => subscription.dead_letter_subscription.name }
  queues                    = flatten(module.delay[*].queue_names)
  queue_ids                 = local.queue_names
  commands_environment      = local.commands_environment
  app_engine_service        = local.uses_app_engine ? local.app_engine_service : null
  release_function          = local.uses_release_function ? { name = module.release_function[0].name } : null
  cache                     = local.uses_cache ? { engine = var.dedup_backend, name = module.cache[0].monitored_name, variables = local.cache_environment } : null
  labels                    = var.labels

  depends_on = [module.services]
}
