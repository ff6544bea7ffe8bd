# Checks that involve several variables. Each message names the variables to change.

locals {
  taken_names    = setintersection(concat(keys(var.topics), keys(var.subscriptions)), [local.dead_letter, local.probe])
  own_paths      = concat(local.has_queues ? ["/tasks/release"] : [], local.has_schedule ? [var.schedule.path] : [])
  paths_in_use   = [for name in local.pushed : name if contains(local.own_paths, var.subscriptions[name].push_path)]
  shared_paths   = [for path, names in { for name in local.pushed : var.subscriptions[name].push_path => name... } : "${join(" and ", names)} push to ${path}" if length(names) > 1]
  queue_defaults = { count = 1, draining = 0, generation = 1, max_dispatches_per_second = 500, max_concurrent_dispatches = 100 }
  reordered      = [for name, one in var.subscriptions : "subscriptions.${name}" if one.ordering == !module.subscription[name].ordering]

  drainable   = concat([for input in keys(local.lasting) : input if !startswith(input, "subscriptions.")], ["queues", "release"])
  undrainable = [for input in setsubtract(var.drained, local.drainable) : input if !can(regex("^(subscriptions|topics)\\..", input))]

  sets_firestore   = !var.firestore.create || var.firestore.name != "pubsub-toolkit" || var.firestore.location != null || var.firestore.delete_on_destroy || var.firestore.collection_prefix != ""
  own_postgres     = local.uses_postgres ? "schema ${var.postgres.schema} on ${var.postgres.connection_name}" : "Firestore"
  release_postgres = try("schema ${var.release.postgres.schema} on ${var.release.postgres.connection_name}", "Firestore")
}

resource "terraform_data" "rules" {
  lifecycle {
    precondition {
      condition     = local.has_endpoint || length(local.pushed) == 0
      error_message = "subscriptions ${join(" and ", local.pushed)}: a push_path needs a host. Set endpoint.cloud_run or endpoint.url, or leave push_path out to pull."
    }

    precondition {
      condition     = local.has_endpoint || !local.has_queues
      error_message = "A delayed message needs a release that Cloud Tasks can reach, and there is no endpoint. Set endpoint to where the service mounts ptk.release; or set release to the output release of the root module; or set queues = { count = 0 }, so that a worker releases delayed messages from the database."
    }

    precondition {
      condition     = local.has_schedule || (var.schedule.path == "/work" && var.schedule.cron == "* * * * *")
      error_message = "schedule.path or schedule.cron is set, but there is no job: set endpoint and leave schedule.enabled out, or remove them."
    }

    precondition {
      condition     = local.cloud_run != null || length(var.cloud_run_depends_on) == 0
      error_message = "cloud_run_depends_on has no effect without endpoint.cloud_run: set that, or remove cloud_run_depends_on."
    }

    precondition {
      condition     = var.queues.count > 0 || merge(var.queues, { count = 1, generation = 1 }) == local.queue_defaults
      error_message = "queues.count is 0, so the limits in queues have no effect: raise the count, or remove the limits."
    }

    precondition {
      condition     = length(local.undrainable) == 0
      error_message = "drained holds ${join(" and ", local.undrainable)}, which has no effect; it may hold ${join(", ", local.drainable)}, subscriptions.NAME and topics.NAME."
    }

    precondition {
      condition     = length(local.reordered) == 0
      error_message = "${join(" and ", local.reordered)}: ordering differs from the existing subscription, and Pub/Sub cannot change it: ${local.lost.messages}. Remove ordering to keep the subscription. Or apply without ordering, wait until nothing is left, and apply once with ordering and drained = ${jsonencode(local.reordered)}."
    }

    precondition {
      condition     = var.release == null || var.queues == local.queue_defaults
      error_message = "Both release and queues are set, and a release takes only tasks of its own queues: leave queues out."
    }

    precondition {
      condition     = !local.uses_postgres || !local.sets_firestore
      error_message = "Both postgres and firestore are set, and a service has one database: remove one of them. On Postgres, postgres.schema takes the place of firestore.collection_prefix."
    }

    precondition {
      condition     = var.release == null || local.release_postgres == local.own_postgres
      error_message = "The release publishes only what its own database holds. It uses ${local.release_postgres}, and this service uses ${local.own_postgres}: give both modules the same postgres, or neither."
    }

    precondition {
      condition     = var.release == null || local.uses_postgres || local.release_postgres != "Firestore" || try(var.release.database == var.firestore.name && var.release.collection_prefix == var.firestore.collection_prefix && !var.firestore.indexes, false)
      error_message = "The release publishes only what its own database holds: set firestore = { create = false, indexes = false, name = \"${try(coalesce(var.release.database), "")}\", collection_prefix = \"${try(var.release.collection_prefix, "")}\" }."
    }

    precondition {
      condition     = length(local.paths_in_use) == 0
      error_message = "subscriptions ${join(" and ", local.paths_in_use)}: push_path must not be ${join(" or ", local.own_paths)}, where tasks and the schedule call. A push that is answered there never reaches its handler."
    }

    precondition {
      condition     = length(local.shared_paths) == 0
      error_message = "subscriptions ${join("; ", local.shared_paths)}. Each needs a push_path of its own, since a path leads to one handler."
    }

    precondition {
      condition     = length(local.pushed) == 0 || !local.has_endpoint || local.has_queues || var.release != null || local.has_schedule
      error_message = "subscriptions ${join(" and ", local.pushed)}: a push subscription needs a queue or the schedule, or nothing wakes the service for retries and parked messages. Set queues.count to 1 or more, or schedule.enabled = true."
    }

    precondition {
      condition     = length(local.taken_names) == 0
      error_message = "${join(" and ", local.taken_names)}: this module creates a topic and a subscription of that name itself. Rename it in topics or subscriptions, or change name."
    }
  }
}

# --- changes that would strand what waits -----------------------------------

locals {
  lost = {
    messages = "the subscription is replaced, and the messages that wait in it are lost"
    state    = "keys, streams, outbox and delayed messages would be left behind and no longer read"
    tasks    = "the tasks that wait are deleted with their queue, or call a release that refuses them"
  }

  lasting = merge(
    {
      "project_id"                  = { lost = local.lost.state, value = var.project_id }
      "name"                        = { lost = "its queues and dead letters are replaced by empty ones", value = var.name }
      "postgres"                    = { lost = local.lost.state, value = local.own_postgres }
      "firestore.name"              = { lost = local.lost.state, value = local.uses_postgres ? "none, because postgres is set" : var.firestore.name }
      "firestore.collection_prefix" = { lost = local.lost.state, value = var.firestore.collection_prefix }
      "firestore.location"          = { lost = local.lost.state, value = coalesce(var.firestore.location, var.region) }
      "firestore.create"            = { lost = "with delete_on_destroy the database would be deleted; to keep it, apply delete_on_destroy = false first", value = tostring(var.firestore.create) }
      "region"                      = { lost = local.lost.tasks, value = var.region }
      "endpoint"                    = { lost = local.lost.tasks, value = local.url }
      "queues.generation"           = { lost = local.lost.tasks, value = tostring(var.queues.generation) }
    },
    {
      for name, one in var.subscriptions : "subscriptions.${name}" => {
        lost  = local.lost.messages
        value = "topic ${local.topic_ids[one.topic]}, ordering ${module.subscription[name].ordering}, filter ${coalesce(one.filter, "none")}"
      }
    },
  )
  lasting_inputs = setsubtract(keys(local.lasting), concat(
    local.uses_postgres ? ["firestore.collection_prefix", "firestore.location"] : ["postgres"],
    var.firestore.create ? [] : ["firestore.location"],
    var.firestore.create && !var.firestore.delete_on_destroy ? ["firestore.create"] : [],
    local.has_queues && local.has_endpoint ? [] : ["region", "endpoint", "queues.generation"],
  ))
}

# Keeps each value as it was first applied, or as `drained` last let it through.
resource "terraform_data" "lasting" {
  for_each = local.lasting_inputs

  input            = local.lasting[each.key].value
  triggers_replace = contains(var.drained, each.key) ? local.lasting[each.key].value : null

  lifecycle {
    ignore_changes = [input]

    postcondition {
      condition     = self.output == local.lasting[each.key].value
      error_message = "${each.key} was ${jsonencode(self.output)} and is now ${jsonencode(local.lasting[each.key].value)}: ${local.lasting[each.key].lost}. Revert the change, or wait until nothing is left and apply once with drained = [\"${each.key}\"]."
    }
  }

  # After an apply that failed before anything could wait, other values are allowed.
  depends_on = [module.subscription, module.firestore]
}
