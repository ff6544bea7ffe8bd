# Checks that involve several variables. Each message names the variables to change.

locals {
  settings = jsondecode(file("${path.module}/settings.json"))

  # By the input that holds them.
  given_settings = merge(
    { for kind, values in var.settings : "settings.${kind}" => { kind = kind, values = values } },
    { for name, route in var.routes : "routes.${name}.settings" => { kind = "route", values = route.settings } },
  )

  unknown_settings = flatten([
    for input, given in local.given_settings : [
      for name in keys(given.values) :
      "${input}.${name} is not a configurable setting of ${given.kind}; use one of ${join(", ", keys(local.settings[given.kind]))}."
      if !contains(keys(local.settings[given.kind]), name)
    ]
  ])
  # `DELAY_LEDGER = "ids"` has a rule of its own.
  wrong_settings = flatten([
    for input, given in local.given_settings : [
      for name, value in given.values : concat(
        [
          for choices in compact([join(", ", try(local.settings[given.kind][name].one_of, []))]) :
          "${input}.${name} is \"${value}\"; it must be one of ${choices}." if !contains(split(", ", choices), value) && "${name}=${value}" != "DELAY_LEDGER=ids"
        ],
        [
          for range in try([local.settings[given.kind][name].range], []) :
          "${input}.${name} is \"${value}\"; it must be a whole number from ${range[0]} to ${range[1]}."
          if !try(can(regex("^[0-9]{1,15}$", value)) && tonumber(value) >= range[0] && tonumber(value) <= range[1], false)
        ],
        [
          for pattern in try([local.settings[given.kind][name].pattern], []) :
          "${input}.${name} is \"${value}\"; it must match ${pattern}." if !can(regex(pattern, value))
        ],
      )
    ]
  ])
  # The function would not start with these.
  idle_settings = flatten([
    for input, given in local.given_settings : compact([
      lookup(given.values, "FIFO_LANE_TOPIC", "") != "" && lookup(given.values, "FIFO_ON_POISON", "") != "divert" ? "${input}.FIFO_LANE_TOPIC has no effect; set FIFO_ON_POISON to divert, or remove it." : "",
      lookup(given.values, "DEDUP_EFFECTS", "") == "external" && contains(["shadow", "off"], lookup(given.values, "DEDUP_MODE", "")) ? "${input}.DEDUP_EFFECTS has no effect with this DEDUP_MODE; remove one of them." : "",
    ])
  ])
  settings_faults = concat(local.unknown_settings, local.wrong_settings, local.idle_settings)

  short_leases      = [for name, function in local.deployed : "settings.${name}.DEDUP_LEASE_MS must be at least ${function.ack_deadline_seconds * 1000}" if try(tonumber(var.settings[name].DEDUP_LEASE_MS) < function.ack_deadline_seconds * 1000, false)]
  early             = lookup(var.settings.fifo, "FIFO_EARLY", "park")
  missing_lanes     = [for input, given in local.given_settings : input if lookup(given.values, "FIFO_ON_POISON", "") == "divert" && lookup(given.values, "FIFO_LANE_TOPIC", "") == ""]
  fifo_lease_ms     = try(tonumber(var.settings.fifo.FIFO_LEASE_MS), 60000)
  missing_archives  = [for component, path in local.needed_archives : "source_archives.${component}: there is no file ${path}" if !fileexists(path)]
  inbox_needs_store = lookup(var.settings.dedup, "DEDUP_MODE", "lease") == "inbox" && local.uses_cache

  sets_firestore    = !var.firestore.create || var.firestore.name != "pubsub-toolkit" || var.firestore.location != null || var.firestore.delete_on_destroy || var.firestore.collection_prefix != ""
  connector_regions = toset([var.region, local.uses_app_engine ? local.app_engine_region : var.region])

  on_delayed = [for name in ["final", "fifo"] : "topics.${name}" if local.topics.delayed != null && local.topics[name] == local.topics.delayed]

  routes_on_delayed = [for name in keys(var.routes) : "routes.${name}.topic" if local.route_topics["route-${name}"] == local.topics.delayed]
  unknown_drained   = [for input in setsubtract(var.drained, local.may_be_drained) : input if !can(regex("^routes\\.[a-z0-9-]+$", input))]

  # The module's own topics that an input names, and that it therefore does not create.
  named_own_topics = [
    for topic in setintersection(values(local.own_topics)[*].name, compact(concat(values(local.short_topics), tolist(var.delay.target_topics), tolist(var.fifo.relay_topics)))) :
    topic if !contains(values(local.made_topics)[*].name, topic)
  ]

  # An existing subscription keeps its ordering. Only these cannot work with it.
  misordered = [
    for name, function in local.deployed : name
    if function.entry_point == "route" ? !module.subscription[name].ordering : name == "fifo" && local.early == "nack" && module.subscription[name].ordering
  ]
}

resource "terraform_data" "rules" {
  lifecycle {
    precondition {
      condition     = length(local.missing_archives) == 0
      error_message = "${join("; ", local.missing_archives)}. Run npm run build to create it in dist/deploy, or set source_archives to another .zip file."
    }

    precondition {
      condition     = length(local.settings_faults) == 0
      error_message = join("\n", concat(["settings contains invalid entries:"], local.settings_faults))
    }

    precondition {
      condition     = length(local.unknown_drained) == 0
      error_message = "drained contains unknown inputs: ${join(" and ", local.unknown_drained)}. Valid inputs are ${join(", ", local.may_be_drained)}, and routes.NAME for a removed route."
    }

    precondition {
      condition     = length(local.unused_inputs) == 0
      error_message = join("\n", concat(["Some inputs would be ignored:"], local.unused_inputs))
    }

    precondition {
      condition     = length(local.cache_faults) == 0
      error_message = join("\n", local.cache_faults)
    }

    precondition {
      condition     = length(local.named_own_topics) == 0
      error_message = "${join(" and ", local.named_own_topics)}: topics, sinks or another input names one of this module's own topics, which the module would then delete or never create. Remove that input to use the module's topic. Only if the topic is managed elsewhere, write its full name, projects/${var.project_id}/topics/NAME."
    }

    precondition {
      condition     = !var.features.delay || !var.features.dedup || var.topics.final != null || anytrue([for function in local.deployed : function.topic == local.topics.final])
      error_message = "The delay function publishes a message without ptk-target to ${var.name_prefix}-final, which no function reads, so the message would be lost. Set topics.final to the topic of a route. If you subscribe to ${var.name_prefix}-final yourself, set features.dedup = false to confirm that."
    }

    precondition {
      condition     = !var.features.delay || !var.features.fifo || var.features.dedup || var.topics.final != null || anytrue([for topic in concat(values(local.deployed)[*].topic, local.target_topics) : topic == local.topics.final])
      error_message = "The delay function publishes a message without ptk-target to ${var.name_prefix}-final, but fifo reads topics.fifo, so the message would be lost. Set topics.final to that topic too. If you subscribe to ${var.name_prefix}-final yourself, add it to delay.target_topics to confirm that."
    }

    precondition {
      condition     = var.subscription.minimum_backoff_seconds >= 1 || alltrue([for function in local.deployed : function.max_delivery_attempts == 0])
      error_message = "subscription.minimum_backoff_seconds is 0, so a short outage would use up the delivery attempts of a message. Set it to 1 or more."
    }

    precondition {
      condition     = length(local.double_deliveries) == 0
      error_message = "${join("; ", local.double_deliveries)}, which therefore gets messages twice. Keep only one of the functions, because fifo and routes also deduplicate, or give them different topics or filters."
    }

    precondition {
      condition     = length(local.misordered) == 0
      error_message = join("\n", [for name in local.misordered : "${name == "fifo" ? "settings.fifo.FIFO_EARLY is nack, which needs a subscription without message ordering. Remove FIFO_EARLY, or drain" : "A route needs a subscription with message ordering. Drain"} ${local.names[name]} and apply once with -replace='module.NAME.module.subscription[\"${name}\"].google_pubsub_subscription.this'."])
    }

    precondition {
      condition     = alltrue([for function in local.deployed : function.timeout_seconds <= function.ack_deadline_seconds])
      error_message = "functions.timeout_seconds exceeds subscription.ack_deadline_seconds, so a message could be redelivered while its handler runs. Omit one of them to have it computed."
    }

    precondition {
      condition     = length(local.late_timeouts) == 0
      error_message = "${join("; ", local.late_timeouts)}, before a timeout of the sink is stored. Omit functions.timeout_seconds and subscription.ack_deadline_seconds to have them computed, or lower SINK_TIMEOUT_MS in settings."
    }

    precondition {
      condition     = !var.features.fifo || var.fifo.max_delivery_attempts == 0 || var.fifo.max_delivery_attempts * var.subscription.minimum_backoff_seconds * 1000 > local.fifo_lease_ms
      error_message = "fifo.max_delivery_attempts × subscription.minimum_backoff_seconds does not exceed FIFO_LEASE_MS (${local.fifo_lease_ms} ms): a message at the head of its stream may become a dead letter, which is a gap, while a lease runs out. Raise one of the two, or set fifo.max_delivery_attempts to 0."
    }

    precondition {
      condition     = length(local.short_leases) == 0
      error_message = "${join(" and ", local.short_leases)}, which is the ack deadline. Omit it to have it computed."
    }

    precondition {
      condition     = !var.features.fifo || local.early == "park" || contains([0, 100], var.fifo.max_delivery_attempts)
      error_message = "fifo.max_delivery_attempts is ${var.fifo.max_delivery_attempts} and FIFO_EARLY is nack, so an early message could be dead-lettered before its turn. Set it to 100 or 0 (unlimited), or set settings.fifo.FIFO_EARLY to park."
    }

    precondition {
      condition     = length(local.missing_lanes) == 0
      error_message = join(" ", [for input in local.missing_lanes : "${input}.FIFO_ON_POISON is divert: set ${input}.FIFO_LANE_TOPIC to an existing diversion topic."])
    }

    precondition {
      condition     = length(local.tokens_without_sink) == 0
      error_message = "${join(" and ", local.tokens_without_sink)} can be set only for dedup or fifo, with that feature enabled and an https:// URL in sinks. Set the feature and its sink, or remove the entry."
    }

    precondition {
      condition     = !local.inbox_needs_store
      error_message = "settings.dedup.DEDUP_MODE is inbox, whose effect and record commit in one transaction: remove dedup_backend, so that keys are stored in the database."
    }

    precondition {
      condition     = !local.uses_postgres || !local.sets_firestore
      error_message = "Both postgres and firestore are set, and a deployment has one database: remove one of them. On Postgres, postgres.schema takes the place of firestore.collection_prefix."
    }

    precondition {
      condition     = !local.uses_postgres || !local.uses_cache || !var.cache.two_tier
      error_message = "cache.two_tier puts the cache in front of Firestore, and postgres is set: remove cache.two_tier to keep keys only in the cache, or also dedup_backend to keep them in Postgres."
    }

    precondition {
      condition     = !local.uses_postgres || length(local.database_users) > 0
      error_message = "postgres is set, but no enabled feature uses a database: remove dedup_backend to keep keys in Postgres, or remove postgres."
    }

    precondition {
      condition     = local.postgres_connector == null || try(local.connector_regions == toset([split("/", local.postgres_connector)[3]]), false)
      error_message = "A VPC connector serves only its own region, and the deployables run in ${join(" and ", local.connector_regions)}: set postgres.vpc_connector to a connector in region. If App Engine is elsewhere, set delay.release to function."
    }

    precondition {
      condition     = !local.uses_cache || local.cache_version == var.cache.version
      error_message = "cache.version is ${coalesce(var.cache.version, "not set")}, which does not match dedup_backend = ${var.dedup_backend}. Use a version that starts with ${upper(var.dedup_backend)}_, or null."
    }

    precondition {
      condition     = !local.uses_cache || !can(regex("^REDIS_[0-5]_", local.cache_version))
      error_message = "cache.version is ${coalesce(var.cache.version, "not set")}, and the functions speak RESP3, which came with Redis 6: set it to REDIS_6_X, REDIS_7_0 or REDIS_7_2, or leave it out."
    }

    precondition {
      condition     = length(local.on_delayed) == 0
      error_message = "topics.delayed and ${join(" and ", local.on_delayed)} are the same topic, ${coalesce(local.topics.delayed, "none")}: messages would be handled before they are due. Set topics.delayed to another topic, or omit it to create one."
    }

    precondition {
      condition     = length(local.routes_on_delayed) == 0
      error_message = "${join(" and ", local.routes_on_delayed)} and topics.delayed are the same topic, ${coalesce(local.topics.delayed, "none")}: the route would also deliver cancelled and replaced messages. Give the route another topic, and name that topic in ptk-target or topics.final."
    }

    precondition {
      condition     = !local.uses_app_engine || var.app_engine.create || var.app_engine.location != null
      error_message = "app_engine.create is false: set app_engine.location to where the application is (gcloud app describe --format='value(locationId)'), since the queues must be there."
    }

    precondition {
      condition     = !local.uses_app_engine || local.queue_region == local.app_engine_region
      error_message = "queues.region is ${local.queue_region} and App Engine in ${local.app_engine_region}: a queue whose tasks call App Engine must be in its region. Set queues.region to ${local.app_engine_region}, or leave it out."
    }

    precondition {
      condition     = !local.uses_app_engine || !var.app_engine.create || local.app_engine_service == "default"
      error_message = "app_engine.service is ${local.app_engine_service} in an application that this module creates, whose first service must be default. Leave app_engine.service out, or set app_engine.create = false if the application exists."
    }

    precondition {
      condition     = lookup(var.settings.delay, "DELAY_LEDGER", "") != "ids"
      error_message = "settings.delay.DELAY_LEDGER is ids, but a message without a ledger entry is lost with its task. Remove DELAY_LEDGER; waiting messages are still published."
    }

    precondition {
      condition     = local.uses_handler || lookup(var.settings.delay, "DELAY_LEDGER", "") != "all"
      error_message = "settings.delay.DELAY_LEDGER is all, but handler-less tasks do not check the ledger. Set delay.mode to handler, or omit DELAY_LEDGER."
    }
  }
}
