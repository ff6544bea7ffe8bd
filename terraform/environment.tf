# Environment variables of each deployable. `settings.json` lists the additional variables that users may set.

locals {
  database = one(module.firestore[*].database)

  firestore_environment = local.uses_firestore ? {
    FIRESTORE_DATABASE = local.database
    COLLECTION_PREFIX  = var.firestore.collection_prefix
  } : {}
  postgres_environment = local.uses_postgres ? {
    STORE               = "postgres"
    DATABASE_SCHEMA     = var.postgres.schema
    DATABASE_URL_SECRET = "${module.postgres[0].secret}/versions/${var.postgres.secret_version}"
    CLOUD_SQL_INSTANCE  = var.postgres.connection_name
    CLOUD_SQL_IP_TYPE   = local.postgres_connector == null ? "public" : "private"
  } : {}
  state_environment = merge(local.firestore_environment, local.postgres_environment)

  consumer_environment = {
    for name, function in local.deployed : name => {
      # A key outlives every delivery of its message: those of its subscription, and then those of a dead letter that is published again.
      # A task lives for 31 days, and the last copy that it publishes finds the key, too.
      DEDUP_TTL_SECONDS = tostring(function.retention_seconds + max(var.subscription.dead_letter_retention_seconds, var.features.delay ? 2678400 : 0) + 86400)
      # A lease outlives the time in which Pub/Sub waits for an answer.
      DEDUP_LEASE_MS = tostring(max(60000, function.ack_deadline_seconds * 1000))
      # One request can start many stored messages, so the platform's limit alone does not protect the sink.
      SINK_CONCURRENCY = tostring(var.functions.concurrency)
    }
  }

  sinks = {
    for name in ["dedup", "fifo"] : name =>
    local.sink_topics[name] == null ? var.sinks[name] : local.topics["${name}_out"] == null ? null : "topic:${local.topics["${name}_out"]}"
  }
  store = !local.uses_cache ? "firestore" : var.cache.two_tier ? "two-tier" : "redis"
  cache_environment = !local.reads_cache ? { REDIS_CA_FILE = local.ca_file } : {
    REDIS_CA_FILE = local.existing_caches[0].ca_pem == "" ? "" : local.ca_file
    REDIS_CLUSTER = local.existing_caches[0].is_cluster ? "on" : "off"
  }

  delay_environment = merge(
    { FINAL_TOPIC = local.topics.final },
    length(local.delay_targets) > 0 ? { TARGET_TOPICS = join(",", local.delay_targets) } : {},
  )

  # Where new tasks go. A draining release is told the same, so that recurrences and long delays move with their next task.
  release_target = !local.uses_handler ? {} : (
    var.delay.release == "function" ? tomap({ RELEASE_URL = local.release_url, RELEASE_ACCOUNT = local.release_caller }) : tomap({ RELEASE_SERVICE = local.app_engine_service })
  )
  queue_environment = merge(
    { TASK_QUEUES = join(",", flatten(module.delay[*].active_queues)) },
    var.queues.draining > 0 ? { DRAINING_QUEUES = join(",", flatten(module.delay[*].draining_queues)) } : {},
  )

  common_environment = {
    for name in local.functions : name => {
      GOOGLE_CLOUD_PROJECT = var.project_id
      DEAD_LETTER_TOPIC    = "projects/${var.project_id}/topics/${var.name_prefix}-${name}-dead-letter"
    }
  }

  # A map for each, as objects of different attributes cannot be chosen from.
  own_environment = {
    dedup = merge(
      lookup(local.consumer_environment, "dedup", {}),
      local.retry_environment.dedup,
      { CONSUMER = "${var.name_prefix}-dedup", SINK = local.sinks.dedup, STORE = local.store },
      local.uses_cache ? local.cache_environment : {},
      local.uses_cache && !var.cache.two_tier ? {} : local.state_environment,
    )
    fifo = merge(lookup(local.consumer_environment, "fifo", {}), local.retry_environment.fifo, local.state_environment, { CONSUMER = "${var.name_prefix}-fifo", SINK = local.sinks.fifo })
    delay = merge(
      local.state_environment,
      local.delay_environment,
      { DELAY_MODE = var.delay.mode },
      local.release_target,
      # The function creates no tasks in a draining queue or for a draining App Engine service; a later plan reads here that they exist.
      local.queue_environment,
      local.uses_app_engine ? { RELEASE_SERVICE = local.app_engine_service } : {},
      local.has_release && !local.uses_handler ? { RELEASE_ACCOUNT = google_service_account.deployable["release"].email } : {},
    )
  }

  # App Engine itself tells the project, and the delay module the queues.
  release_environment = local.uses_handler ? merge(
    local.state_environment,
    local.delay_environment,
    local.uses_release_function ? local.release_target : {},
    { DEAD_LETTER_TOPIC = local.common_environment["delay"].DEAD_LETTER_TOPIC },
    # 1000 is the most that it takes.
    var.queues.max_attempts == -1 ? {} : { DELAY_MAX_ATTEMPTS = tostring(min(1000, var.queues.max_attempts)) },
    var.settings.release,
  ) : {}

  release_function_environment = merge(
    local.release_environment,
    local.queue_environment,
    { GOOGLE_CLOUD_PROJECT = var.project_id, RELEASE_ACCOUNT = local.release_caller },
    var.delay.draining_release == "function" ? { DRAINING_RELEASE_URL = local.release_url } : {},
  )

  connect_environment = local.uses_handler ? merge(
    local.state_environment,
    local.queue_environment,
    local.release_target,
    { GOOGLE_CLOUD_PROJECT = var.project_id, PROBE_TOPIC = local.probe_topic },
  ) : null

  user_settings = merge(var.settings, { for name, route in local.routes : name => route.settings })
  environment = {
    for name in local.functions : name => merge(
      local.common_environment[name],
      merge(local.own_environment, local.route_environment)[name],
      { for function, audience in local.sink_audiences : "SINK_AUDIENCE" => audience if function == name },
      local.user_settings[name],
    )
  }

  # The variables that the CLI needs to find a function's state.
  commands_environment = {
    for name, environment in local.environment : name => {
      for variable in ["GOOGLE_CLOUD_PROJECT", "STORE", "FIRESTORE_DATABASE", "COLLECTION_PREFIX", "DATABASE_SCHEMA", "CONSUMER", "DEDUP_KEY", "DEDUP_MODE"] :
      variable => environment[variable] if lookup(environment, variable, "") != ""
    }
  }
}
