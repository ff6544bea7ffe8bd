# Inputs that the rest of the configuration would ignore. An input counts as set if it differs from its default.

locals {
  # What keys may take of a node of Valkey, by its type.
  node_types_by_gb = {
    "1.08" = ["CUSTOM_PICO"]
    "1.12" = ["SHARED_CORE_NANO"]
    "2"    = ["CUSTOM_MICRO"]
    "3"    = ["CUSTOM_MINI"]
    "5.2"  = ["STANDARD_SMALL"]
    "10.4" = ["HIGHCPU_MEDIUM", "HIGHMEM_MEDIUM"]
    "20.8" = ["STANDARD_LARGE"]
    "46.4" = ["HIGHMEM_XLARGE"]
    "88"   = ["HIGHMEM_2XLARGE"]
  }
  node_gb = max(0, [for gb, types in local.node_types_by_gb : tonumber(gb) if contains(types, var.cache.node_type)]...)

  has_consumer   = local.enabled.dedup || var.features.fifo
  creates_redis  = local.uses_cache && var.cache.create && var.dedup_backend == "redis"
  creates_valkey = local.uses_cache && var.cache.create && var.dedup_backend == "valkey"

  # Each group's inputs need what the group names.
  needs = [
    { met = local.enabled.dedup, need = "features.dedup = true", set = {
      "features.keep_dedup" = var.features.keep_dedup
      "dedup_backend"       = var.dedup_backend != "firestore"
      "sinks.dedup"         = var.sinks.dedup != null
      "settings.dedup"      = length(var.settings.dedup) > 0
    } },
    { met = var.features.fifo, need = "features.fifo = true", set = {
      "topics.fifo"                = var.topics.fifo != null
      "sinks.fifo"                 = var.sinks.fifo != null
      "settings.fifo"              = length(var.settings.fifo) > 0
      "fifo.max_delivery_attempts" = var.fifo.max_delivery_attempts != 100
    } },
    { met = var.features.delay, need = "features.delay = true", set = {
      "topics.delayed"                   = var.topics.delayed != null
      "settings.delay"                   = length(var.settings.delay) > 0
      "delay"                            = var.delay.mode != "handler" || var.delay.release != "app_engine" || var.delay.draining_release != null || length(var.delay.target_topics) > 0
      "queues.count"                     = var.queues.count != 1
      "queues.draining"                  = var.queues.draining != 0
      "queues.max_dispatches_per_second" = var.queues.max_dispatches_per_second != 500
      "queues.max_concurrent_dispatches" = var.queues.max_concurrent_dispatches != 1000
      "alerts.queue_depth"               = var.alerts.queue_depth != 1000000
      "alerts.lateness_seconds"          = var.alerts.lateness_seconds != 60
      "alerts.still_queue_days"          = !contains([0, 3], var.alerts.still_queue_days)
    } },
    { met = local.uses_handler, need = "features.delay = true with delay.mode = \"handler\"", set = {
      "settings.release"    = length(var.settings.release) > 0
      "queues.max_attempts" = var.queues.max_attempts != -1
    } },
    { met = local.uses_app_engine, need = "features.delay = true with a release on App Engine", set = {
      "app_engine" = var.app_engine.location != null || var.app_engine.service != null || var.app_engine.instance_class != "F1" || var.app_engine.max_instances != 10
    } },
    { met = local.has_consumer || var.features.delay, need = "dedup, fifo or delay, because a route's deadlines follow from its timeout_seconds", set = {
      "subscription.ack_deadline_seconds" = var.subscription.ack_deadline_seconds != null
      "functions.timeout_seconds"         = var.functions.timeout_seconds != null
    } },
    { met = local.enabled.dedup || var.features.delay, need = "dedup or delay, because fifo has fifo.max_delivery_attempts and a route has no limit", set = { "subscription.max_delivery_attempts" = var.subscription.max_delivery_attempts != null } },
    { met = local.has_routes, need = "routes", set = { "features.route_relay" = !var.features.route_relay } },
    { met = local.uses_final, need = "dedup, delay, or fifo without topics.fifo", set = { "topics.final" = var.topics.final != null } },
    { met = var.features.fifo || (local.has_routes && var.features.route_relay), need = "fifo, or routes with features.route_relay", set = { "fifo.relay_topics" = length(var.fifo.relay_topics) > 0 } },
    { met = var.features.delay || length(local.retrying) > 0, need = "delay, routes or stored retries", set = { "queues.region" = var.queues.region != null } },
    { met = local.has_consumer || !local.has_routes, need = "dedup or fifo, because a route always stores its retries", set = { "features.stored_retries = false" = var.features.stored_retries == false } },
    { met = !local.enabled.dedup || local.dedup_has_database, need = "a database for dedup: cache.two_tier = true, and a DEDUP_MODE other than off", set = { "features.stored_retries = true" = var.features.stored_retries == true } },
    { met = var.features.observability, need = "features.observability = true", set = {
      "notification_channels" = length(var.notification_channels) > 0
      "alerts"                = var.alerts != { oldest_unacked_seconds = 600, lateness_seconds = 60, queue_depth = 1000000, failed_requests = 20, cache_memory_percent = 80, still_queue_days = 3 }
    } },
    { met = length(local.database_users) > 0, need = "a function that uses the database, such as dedup with cache.two_tier = true", set = { "firestore" = local.sets_firestore } },
    { met = var.firestore.create, need = "firestore.create = true", set = {
      "firestore.location"          = var.firestore.location != null
      "firestore.delete_on_destroy" = var.firestore.delete_on_destroy
    } },
    { met = local.uses_cache, need = "dedup_backend = \"redis\" or \"valkey\"", set = {
      "cache.instance"              = !var.cache.create
      "cache.two_tier"              = var.cache.two_tier
      "cache.vpc_connector"         = var.cache.vpc_connector != null
      "alerts.cache_memory_percent" = var.alerts.cache_memory_percent != 80
    } },
    { met = local.uses_cache && var.cache.vpc_connector == null, need = "a cache without cache.vpc_connector", set = { "cache.connector_cidr" = var.cache.connector_cidr != "10.8.0.0/28" } },
    { met = local.creates_redis || local.creates_valkey, need = "a cache that this module creates", set = {
      "cache.network" = var.cache.network != null
      "cache.version" = var.cache.version != null
    } },
    { met = local.creates_valkey, need = "a new Valkey instance", set = { "cache.connection_policy" = !var.cache.connection_policy } },
    { met = local.creates_valkey && var.cache.network != null, need = "a new Valkey instance in cache.network", set = { "cache.subnetwork" = var.cache.subnetwork != null } },
    { met = local.creates_valkey, need = "a new Valkey instance; the size of a new Redis instance is cache.memory_size_gb", set = { "cache.node_type" = var.cache.node_type != "STANDARD_SMALL" } },

    # An input of the other engine is accepted if the instance gets what it asks for.
    { met = local.creates_redis || (local.creates_valkey && var.cache.memory_size_gb <= local.node_gb), need = "a new Redis instance, or a new Valkey instance whose cache.node_type is that large (${var.cache.node_type} holds ${local.node_gb} GB)", set = { "cache.memory_size_gb" = var.cache.memory_size_gb != 1 } },
    { met = local.creates_redis || (local.creates_valkey && var.cache.replica_count > 0), need = "a new Redis instance; a new Valkey instance gets its replica from cache.replica_count", set = { "cache.tier" = var.cache.tier != "BASIC" } },
    { met = local.creates_valkey || (local.creates_redis && var.cache.tier == "STANDARD_HA" && var.cache.replica_count == 1), need = "a new Valkey instance; a new Redis instance gets one replica from cache.tier = \"STANDARD_HA\"", set = { "cache.replica_count" = var.cache.replica_count != 0 } },
  ]

  unused_inputs = concat(
    flatten([for group in local.needs : [for input, is_set in group.set : "Remove ${input}, or use it with ${group.need}." if is_set && !group.met]]),
    [for name in ["dedup", "fifo"] : "Lower settings.${name}.SINK_TIMEOUT_MS to 300000, after which every call of an HTTPS sink fails." if contains(keys(local.sink_urls), name) && local.sink_timeouts_ms[name] > 300000],
  )
}
