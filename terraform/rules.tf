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

  ack_deadline_ms   = var.subscription.ack_deadline_seconds * 1000
  short_leases      = [for name in ["dedup", "fifo"] : name if try(tonumber(var.settings[name].DEDUP_LEASE_MS) < local.ack_deadline_ms, false)]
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

  memory_mb = tonumber(regex("^[0-9]+", var.functions.memory)) * { M = 1, Mi = 1.05, G = 1000, Gi = 1074 }[regex("[A-Za-z]+$", var.functions.memory)]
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
      condition     = var.functions.timeout_seconds <= var.subscription.ack_deadline_seconds
      error_message = "functions.timeout_seconds (${var.functions.timeout_seconds}) exceeds subscription.ack_deadline_seconds (${var.subscription.ack_deadline_seconds}), so a message could be redelivered while its handler runs. Raise ack_deadline_seconds to at least ${var.functions.timeout_seconds} (maximum 600), or lower timeout_seconds."
    }

    precondition {
      condition     = length(local.short_leases) == 0
      error_message = "DEDUP_LEASE_MS in settings.${join(" and settings.", local.short_leases)} must be at least ${local.ack_deadline_ms}, because subscription.ack_deadline_seconds is ${var.subscription.ack_deadline_seconds}. Omit it to have it computed."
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

# Not wrong, but seldom meant.

check "fifo_head" {
  assert {
    condition     = !var.features.fifo || var.fifo.max_delivery_attempts == 0 || var.fifo.max_delivery_attempts * var.subscription.minimum_backoff_seconds * 1000 > local.fifo_lease_ms
    error_message = "fifo.max_delivery_attempts × subscription.minimum_backoff_seconds is less than FIFO_LEASE_MS (${local.fifo_lease_ms} ms): a message at the head of its stream may become a dead letter, which is a gap, while a lease runs out. Raise one of the two, or set fifo.max_delivery_attempts to 0."
  }
}

check "retry_pace" {
  assert {
    condition     = var.subscription.minimum_backoff_seconds >= 1
    error_message = "subscription.minimum_backoff_seconds is ${var.subscription.minimum_backoff_seconds}, so nacked messages are redelivered immediately. Set it to 1 or more."
  }
}

check "function_memory" {
  assert {
    condition     = local.memory_mb >= 500
    error_message = "functions.memory is ${var.functions.memory}, but large messages can need 500 MB, and running out of memory aborts all of an instance's requests. Set it to 512M or more."
  }
}

check "handler_less_attempts" {
  assert {
    condition     = !var.features.delay || var.delay.mode == "handler" || var.queues.max_attempts == -1
    error_message = "queues.max_attempts is ${var.queues.max_attempts}, but has no effect in handler-less mode, where tasks are retried for 31 days. Omit queues.max_attempts, or set delay.mode to handler."
  }
}

check "cache_size" {
  assert {
    condition     = !local.uses_cache || var.dedup_backend == "redis" || var.cache.memory_size_gb <= local.node_gb
    error_message = "cache.memory_size_gb is ${var.cache.memory_size_gb}, but Valkey is sized by node type, and ${var.cache.node_type} holds ${local.node_gb} GB. Choose a larger cache.node_type, or omit memory_size_gb."
  }
}

check "cache_node_type" {
  assert {
    condition     = !local.uses_cache || var.dedup_backend == "valkey" || var.cache.node_type == "STANDARD_SMALL"
    error_message = "cache.node_type is ${var.cache.node_type}, which only Valkey has: the size of a Redis is cache.memory_size_gb, now ${var.cache.memory_size_gb}."
  }
}

check "cache_replicas" {
  assert {
    condition     = !local.uses_cache || (var.dedup_backend == "redis" ? var.cache.replica_count == 0 || var.cache.tier == "STANDARD_HA" : var.cache.tier == "BASIC" || var.cache.replica_count > 0)
    error_message = "cache.tier is ${var.cache.tier} and cache.replica_count ${var.cache.replica_count}: a ${var.dedup_backend} instance with these settings has no replica, and a failure of its node loses every key. ${var.dedup_backend == "redis" ? "Set tier to STANDARD_HA, since replica_count applies only to Valkey" : "Set replica_count to 1 or more, since tier applies only to Redis"}; or leave both out."
  }
}

check "cache_unused" {
  assert {
    condition     = !var.cache.two_tier || local.uses_cache
    error_message = "cache.two_tier is true and there is no cache: set dedup_backend to redis or valkey for one in front of Firestore, or leave two_tier out."
  }
}
