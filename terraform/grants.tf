# What the deployables may do. Each grant adds one member, on the one resource where there is such a thing.

locals {
  delay_topics = compact(concat([local.topics.final], local.delay_targets))
  relay_topics = [for topic in var.fifo.relay_topics : startswith(topic, "projects/") ? topic : "projects/${var.project_id}/topics/${topic}"]

  # The functions that order streams, each with its diversion topic, if any.
  lanes = {
    for name in concat(["fifo"], keys(local.routes)) : name => [
      for variable, topic in local.user_settings[name] :
      startswith(topic, "projects/") ? topic : "projects/${var.project_id}/topics/${topic}" if variable == "FIFO_LANE_TOPIC"
    ]
  }

  # Their relays share one outbox, so each relay may publish to the source of any of them, or to the delayed topic if the message is due later.
  relayed           = concat([local.topics.fifo, local.topics.delayed], values(local.route_topics), local.relay_topics)
  relayed_by_routes = var.features.route_relay ? local.relayed : []

  publishes = merge({ for name in keys(local.routes) : name => concat(local.relayed_by_routes, local.lanes[name]) }, {
    dedup   = [local.topics.dedup_out]
    fifo    = concat([local.topics.fifo_out], local.relayed, local.lanes.fifo)
    delay   = local.delay_topics
    release = concat(local.delay_topics, local.uses_handler ? [local.probe_topic] : [])
  })
  publishers = merge([
    for who, account in google_service_account.deployable :
    { for topic in toset(compact(local.publishes[who])) : "${who} ${topic}" => { topic = topic, member = account.member } }
  ]...)
}

resource "google_pubsub_topic_iam_member" "publisher" {
  for_each = local.publishers

  project = split("/", each.value.topic)[1]
  topic   = split("/", each.value.topic)[3]
  role    = "roles/pubsub.publisher"
  member  = each.value.member

  depends_on = [module.topic]
}

# An agent that is created on request has no role on the project, so it could not sign the tokens of pushes.
resource "google_service_account_iam_member" "push_tokens" {
  for_each = local.functions

  service_account_id = "projects/${var.project_id}/serviceAccounts/${module.function[each.key].invoker}"
  role               = "roles/iam.serviceAccountTokenCreator"
  member             = local.pubsub_agent
}

# Firestore has nothing finer than the project, so a condition names the one database. A grant takes minutes to propagate,
# so it does not wait for the indexes.
resource "google_project_iam_member" "datastore_user" {
  for_each = local.uses_firestore ? local.database_users : []

  project = var.project_id
  role    = "roles/datastore.user"
  member  = google_service_account.deployable[each.key].member

  condition {
    title      = "only-the-toolkit-database"
    expression = "resource.name == \"projects/${var.project_id}/databases/${var.firestore.name}\""
  }
}

resource "google_secret_manager_secret_iam_member" "reader" {
  for_each = local.uses_cache ? module.cache[0].secrets : {}

  project   = var.project_id
  secret_id = each.value.secret
  role      = "roles/secretmanager.secretAccessor"
  member    = google_service_account.deployable["dedup"].member
}
