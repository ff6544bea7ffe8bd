# The plan rejects input changes that would lose pending messages, tasks or keys. Listing an input in `drained` confirms that
# nothing is pending. "Changing inputs" in README.md covers every input.

locals {
  how_to_change = "Revert the change, or drain the deployment and apply once with drained = [\"%s\"]. See \"Change a live deployment\" in docs/deploying.md."

  anew = {
    all    = "all resources would be recreated, losing their messages, tasks and keys"
    source = "the subscription would be recreated, losing its backlog"
    keys   = "existing deduplication keys would no longer be found, so redelivered messages would run again"
    state  = "keys, streams, outbox and delayed messages would be left behind and no longer read"
  }

  lasting_of_routes = merge([
    for name, route in var.routes : {
      "routes.${name}.topic"              = { lost = "${local.anew.source}, and a topic that was created only for this route would be deleted", value = local.route_topics["route-${name}"] }
      "routes.${name}.filter"             = { lost = local.anew.source, value = route.filter == null ? "" : route.filter }
      "routes.${name}.settings.DEDUP_KEY" = { lost = local.anew.keys, value = lookup(route.settings, "DEDUP_KEY", "") }
      "routes.${name}.create_topic" = {
        lost  = local.creates_topic["route-${name}"] ? "the topic must be imported, and a destroy would then delete it" : "the topic would be deleted, and its subscriptions would get no more messages"
        value = tostring(local.creates_topic["route-${name}"])
      }
    }
  ]...)

  # Naming a topic in an input, or removing the function or route that it was created for, takes it out of the configuration.
  lasting_of_topics = {
    for topic in local.used_topics : topic => {
      lost  = contains(local.made_topic_ids, topic) ? "the topic must be imported, and a destroy would then delete it" : "the topic would be deleted while it is in use, even with drained, unless you first remove it from the state with terraform state rm"
      value = contains(local.made_topic_ids, topic) ? "created by this module" : "not created by this module"
    }
  }

  # Inputs that cannot change without losing data. Null means not in use.
  lasting = {
    "project_id"                  = { lost = local.anew.all, value = var.project_id }
    "name_prefix"                 = { lost = local.anew.all, value = var.name_prefix }
    "region"                      = { lost = local.anew.all, value = var.region }
    "topics.final"                = { lost = local.anew.source, value = local.enabled.dedup ? local.topics.final : null }
    "topics.fifo"                 = { lost = local.anew.source, value = local.topics.fifo }
    "topics.delayed"              = { lost = local.anew.source, value = local.topics.delayed }
    "dedup_backend"               = { lost = local.anew.keys, value = local.reads_cache ? "${var.dedup_backend} on ${local.cache_id}" : local.enabled.dedup ? var.dedup_backend : null }
    "cache.two_tier"              = { lost = local.anew.keys, value = local.uses_cache ? tostring(var.cache.two_tier) : null }
    "cache.network"               = { lost = local.anew.keys, value = local.uses_cache && var.cache.create ? coalesce(var.cache.network, "made here") : null }
    "cache.tier"                  = { lost = local.anew.keys, value = local.uses_cache && var.cache.create && var.dedup_backend == "redis" ? var.cache.tier : null }
    "settings.dedup.CONSUMER"     = { lost = local.anew.keys, value = local.enabled.dedup ? lookup(var.settings.dedup, "CONSUMER", "") : null }
    "settings.dedup.DEDUP_KEY"    = { lost = local.anew.keys, value = local.enabled.dedup ? lookup(var.settings.dedup, "DEDUP_KEY", "") : null }
    "settings.fifo.CONSUMER"      = { lost = local.anew.state, value = var.features.fifo ? lookup(var.settings.fifo, "CONSUMER", "") : null }
    "settings.fifo.DEDUP_KEY"     = { lost = local.anew.keys, value = var.features.fifo ? lookup(var.settings.fifo, "DEDUP_KEY", "") : null }
    "postgres"                    = { lost = local.anew.state, value = local.uses_postgres ? "schema ${var.postgres.schema} on ${var.postgres.connection_name}" : null }
    "firestore.name"              = { lost = local.anew.state, value = local.uses_postgres ? "none, because postgres is set" : local.uses_firestore ? var.firestore.name : null }
    "firestore.collection_prefix" = { lost = local.anew.state, value = local.uses_firestore ? var.firestore.collection_prefix : null }
    "firestore.location"          = { lost = local.anew.state, value = local.uses_firestore && var.firestore.create ? coalesce(var.firestore.location, var.region) : null }
    # Where a destroy leaves the database, whoever manages it may change.
    "firestore.create" = {
      lost  = var.firestore.create ? "with delete_on_destroy a destroy would delete the database that was there before" : "it was applied with delete_on_destroy, and the database would be deleted. To keep it apply firestore.delete_on_destroy = false first"
      value = local.uses_firestore && (!var.firestore.create || var.firestore.delete_on_destroy) ? tostring(var.firestore.create) : null
    }
  }
  may_be_drained = concat(keys(local.lasting), keys(local.lasting_of_routes), keys(local.lasting_of_topics), [for input in keys(local.retentions) : "subscription.${input}"], ["features.dedup", "features.fifo", "features.delay", "features.stored_retries", "delay.mode", "delay.release", "delay.target_topics", "queues"])
}

# Keeps each value as it was first applied, or as `drained` last let it through.
resource "terraform_data" "lasting" {
  for_each = merge({ for input, of in local.lasting : input => of if of.value != null }, local.lasting_of_routes, local.lasting_of_topics)

  input            = each.value.value
  triggers_replace = contains(var.drained, each.key) ? each.value.value : null

  lifecycle {
    ignore_changes = [input]

    postcondition {
      condition     = self.output == each.value.value
      error_message = "${each.key} was ${jsonencode(self.output)} and is now ${jsonencode(each.value.value)}: ${each.value.lost}. ${format(local.how_to_change, each.key)}"
    }
  }

  # Where an apply failed before anything could wait, other values are free.
  depends_on = [module.subscription]
}

# Tells which functions are there, also where nothing of them is in the configuration any more: each has an account.
data "google_service_accounts" "now" {
  project = module.services.accounts_project
  prefix  = "${var.name_prefix}-"
}

resource "terraform_data" "turned_off" {
  for_each = toset([for name, enabled in local.enabled : name if !enabled])

  lifecycle {
    precondition {
      condition     = contains(var.drained, "features.${each.key}") || !contains(data.google_service_accounts.now.accounts[*].account_id, "${var.name_prefix}-${each.key}")
      error_message = "features.${each.key} was true and is now false${var.features[each.key] ? ", which is its default beside routes (set features.keep_dedup = true to keep the function)" : ""}: this would delete the function, its subscription${each.key == "delay" ? ", its queues" : ""} and its dead letters, including all pending messages. ${format(local.how_to_change, "features.${each.key}")}"
    }
  }
}

# The display name tells a route's account from its invoker.
locals {
  applied_routes = flatten([
    for account in data.google_service_accounts.now.accounts[*] : regexall("^Pub/Sub toolkit route-(.+): runs the function$", account.display_name)
    if startswith(account.account_id, "${var.name_prefix}-route-")
  ])
  removed_routes = [for name in local.applied_routes : "routes.${name}" if !contains(keys(var.routes), name) && !contains(var.drained, "routes.${name}")]
}

resource "terraform_data" "removed_routes" {
  lifecycle {
    precondition {
      condition     = length(local.removed_routes) == 0
      error_message = "Removing or renaming ${join(" and ", local.removed_routes)} would delete the function, its subscription and its dead letters, and its stored messages would never be delivered. A topic that no remaining route creates would be deleted too, even if it has other subscriptions. ${format(local.how_to_change, join("\", \"", local.removed_routes))}"
    }
  }
}

# What a subscription holds is lost once it is older than a shorter retention.
locals {
  retentions = {
    retention_seconds             = { for name in local.functions : name => { id = module.subscription[name].id, seconds = local.deployed[name].retention_seconds } }
    dead_letter_retention_seconds = { for name in local.functions : name => { id = module.subscription[name].dead_letter_subscription.id, seconds = var.subscription.dead_letter_retention_seconds } }
  }
  retained = merge([for input, kept in local.retentions : { for name, one in kept : "${name}.${input}" => merge(one, { input = input }) }]...)
}

data "google_pubsub_subscription" "now" {
  for_each = local.retained

  project = var.project_id
  name    = basename(each.value.id)
}

resource "terraform_data" "retained" {
  for_each = local.retained

  lifecycle {
    precondition {
      condition     = contains(var.drained, "subscription.${each.value.input}") || try(tonumber(trimsuffix(data.google_pubsub_subscription.now[each.key].message_retention_duration, "s")), 0) <= each.value.seconds
      error_message = "subscription.${each.value.input} is now ${each.value.seconds}, and ${data.google_pubsub_subscription.now[each.key].name} keeps messages for ${data.google_pubsub_subscription.now[each.key].message_retention_duration}: older messages would be lost. ${format(local.how_to_change, "subscription.${each.value.input}")}"
    }
  }
}

# The function as it runs while the plan is made: tasks that wait were made with these settings. The first apply reads what it has just made.
data "google_cloudfunctions2_function" "delay" {
  count = var.features.delay ? 1 : 0

  project  = var.project_id
  location = var.region
  name     = basename(module.function["delay"].id)
}

locals {
  running     = try(data.google_cloudfunctions2_function.delay[0].service_config[0].environment_variables, {})
  queue_names = [for name in flatten(module.delay[*].queue_names) : "projects/${var.project_id}/locations/${local.queue_region}/queues/${name}"]

  deployed_releases = compact([
    lookup(local.running, "RELEASE_SERVICE", "") != "" ? "app_engine" : "",
    contains(data.google_service_accounts.now.accounts[*].account_id, "${var.name_prefix}-release-invoker") ? "function" : "",
  ])

  lost_releases = setsubtract(local.deployed_releases, local.releases)
  lost_topics   = setsubtract(compact(split(",", "${lookup(local.running, "FINAL_TOPIC", "")},${lookup(local.running, "TARGET_TOPICS", "")}")), local.delay_topics)
  lost_queues   = setsubtract(compact(split(",", "${lookup(local.running, "TASK_QUEUES", "")},${lookup(local.running, "DRAINING_QUEUES", "")}")), local.queue_names)
}

resource "terraform_data" "delayed" {
  count = var.features.delay ? 1 : 0

  lifecycle {
    precondition {
      condition     = contains(var.drained, "delay.mode") || local.uses_handler || lookup(local.running, "DELAY_MODE", "") != "handler"
      error_message = "delay.mode was handler and is now ${var.delay.mode}: pending tasks would lose their release service, and their messages would never be published. ${format(local.how_to_change, "delay.mode")}"
    }

    precondition {
      condition     = contains(var.drained, "delay.release") || !local.uses_handler || length(local.lost_releases) == 0
      error_message = "The release ${join(" and ", local.lost_releases)} would be deleted, but pending tasks still call it. Keep it as delay.draining_release for 31 days, the maximum lifetime of a task. ${format(local.how_to_change, "delay.release")}"
    }

    precondition {
      condition     = contains(var.drained, "delay.target_topics") || length(local.lost_topics) == 0
      error_message = "Delayed messages may wait for ${join(" and ", local.lost_topics)}, and could no longer be published. Keep the topic in delay.target_topics, even if it was topics.final. ${format(local.how_to_change, "delay.target_topics")}"
    }

    precondition {
      condition     = contains(var.drained, "queues") || length(local.lost_queues) == 0
      error_message = "${join(" and ", local.lost_queues)} would be deleted, including pending tasks. Move a queue from queues.count to queues.draining until it is empty, and keep generation and region unchanged. ${format(local.how_to_change, "queues")}"
    }
  }
}

# Without its queue and its sweep, nothing would run the retries that dedup has stored and acked. fifo keeps its sweep.
data "google_cloudfunctions2_function" "dedup" {
  count = local.enabled.dedup && !contains(local.retrying, "dedup") ? 1 : 0

  project  = var.project_id
  location = var.region
  name     = basename(module.function["dedup"].id)
}

resource "terraform_data" "stored_retries" {
  count = length(data.google_cloudfunctions2_function.dedup)

  lifecycle {
    precondition {
      condition     = contains(var.drained, "features.stored_retries") || try(data.google_cloudfunctions2_function.dedup[0].service_config[0].environment_variables.TASK_QUEUES, "") == ""
      error_message = "dedup stores its retries, and would no longer run them: check features.stored_retries, enable_apis and settings.dedup.DEDUP_MODE. Its retry queue is empty when none is stored. ${format(local.how_to_change, "features.stored_retries")}"
    }
  }
}
