output "topics" {
  description = "Full topic names. Publish to `route-NAME`, `final`, `delayed` or, for streams, `fifo`. Subscribe to `dedup_out` and `fifo_out` if the sinks are topics."
  value       = merge({ for key, topic in local.topics : key => topic if topic != null }, local.route_topics)

  depends_on = [module.topic]
}

output "subscriptions" {
  description = "Full names of the push subscriptions, by function."
  value       = { for name, subscription in module.subscription : name => subscription.id }
}

output "dead_letter_subscriptions" {
  description = "Full names of the dead-letter subscriptions, by function, for `pubsub-toolkit redrive`."
  value       = { for name, subscription in module.subscription : name => subscription.dead_letter_subscription.id }
}

output "function_uris" {
  description = "URI of each function."
  value       = { for name, function in module.function : name => function.push.endpoint }
}

output "service_accounts" {
  description = "Service account email of each deployable, for additional grants such as those a module sink needs."
  value       = { for name, account in google_service_account.deployable : name => account.email }
}

output "firestore_database" {
  description = "Id of the Firestore database, or null."
  value       = local.database
}

output "cache_address" {
  description = "Host and port of the cache, or null. Its URL with the password is the secret PREFIX-dedup-url."
  value       = one(module.cache[*].address)
}

output "task_queues" {
  description = "Full names of the queues of delayed messages; the draining ones last."
  value       = flatten(module.delay[*].queues)
}

output "app_engine_service" {
  description = "Name of the App Engine release service, or null."
  value       = one(flatten(module.delay[*].service))
}

output "environment" {
  description = "Environment variables of each function, for the CLI and other processes that share its state. It has no secrets, so an HTTPS `SINK` has only its host."
  value = {
    for name, variables in local.environment :
    name => { for variable, value in variables : variable => variable == "SINK" ? replace(value, "/^(https://[^/?#]*).*/", "$1") : value }
  }
}

output "connect_environment" {
  description = "Environment variables for a service with `connect`, or for `doctor --live`, that uses this database, these queues and this release. On Postgres, also pass `database` to `connect`. Null without a release."
  value       = local.connect_environment

  depends_on = [module.probe]
}

output "release" {
  description = "The release and its queues, for the input `release` of modules/library. Null without a release."
  value = !local.uses_handler ? null : {
    kind              = var.delay.release
    queues            = flatten(module.delay[*].active_queues)
    url               = lookup(local.release_target, "RELEASE_URL", null)
    caller            = lookup(local.release_target, "RELEASE_ACCOUNT", null)
    service           = lookup(local.release_target, "RELEASE_SERVICE", null)
    account           = google_service_account.deployable["release"].email
    database          = local.database
    collection_prefix = var.firestore.collection_prefix
    postgres          = local.uses_postgres ? { connection_name = var.postgres.connection_name, schema = var.postgres.schema } : null
  }
}

output "dashboard" {
  description = "Id of the dashboard, or null."
  value       = one(module.observability[*].dashboard)
}
