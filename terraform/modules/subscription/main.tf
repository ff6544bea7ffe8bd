locals {
  has_policy           = var.max_delivery_attempts > 0
  dead_letter_topic_id = var.own_dead_letters ? module.dead_letter[0].topic.id : var.dead_letter_topic_id
}

resource "google_pubsub_subscription" "this" {
  project                    = var.project_id
  name                       = var.name
  topic                      = var.topic_id
  ack_deadline_seconds       = var.ack_deadline_seconds
  message_retention_duration = "${var.retention_seconds}s"
  retain_acked_messages      = var.retain_acked_messages
  filter                     = var.filter
  enable_message_ordering    = var.ordering
  labels                     = var.labels

  enable_exactly_once_delivery = var.exactly_once

  dynamic "push_config" {
    for_each = var.push == null ? [] : [var.push]
    content {
      push_endpoint = push_config.value.endpoint

      oidc_token {
        service_account_email = push_config.value.account
        audience              = coalesce(push_config.value.audience, push_config.value.endpoint)
      }
    }
  }

  dynamic "dead_letter_policy" {
    for_each = local.has_policy ? [var.max_delivery_attempts] : []
    content {
      dead_letter_topic     = local.dead_letter_topic_id
      max_delivery_attempts = dead_letter_policy.value
    }
  }

  retry_policy {
    minimum_backoff = "${var.minimum_backoff_seconds}s"
    maximum_backoff = "${var.maximum_backoff_seconds}s"
  }

  # Without it a subscription that was idle for 31 days is deleted, with what it is sent from then on.
  expiration_policy {
    ttl = ""
  }

  # Another ordering would replace the subscription, and delete its backlog. So `ordering` applies only when the subscription is created.
  lifecycle {
    ignore_changes       = [enable_message_ordering]
    replace_triggered_by = [terraform_data.replacement]
  }

  depends_on = [google_pubsub_topic_iam_member.dead_letter_agent, google_pubsub_topic_iam_member.dead_letter_publisher]
}

# With `replace` the plan does not know the input, and so plans an update. The stored value never changes, so turning `replace` off updates nothing.
resource "terraform_data" "replacement" {
  input = var.replace ? substr(timestamp(), 0, 0) : ""
}

moved {
  from = module.dead_letter
  to   = module.dead_letter[0]
}

module "dead_letter" {
  source = "../topic"
  count  = var.own_dead_letters ? 1 : 0

  project_id = var.project_id
  name       = "${var.name}-dead-letter"
  labels     = var.labels
}

# A dead-letter topic without a subscription keeps nothing.
resource "google_pubsub_subscription" "dead_letter" {
  count = var.own_dead_letters ? 1 : 0

  project                    = var.project_id
  name                       = "${var.name}-dead-letter"
  topic                      = module.dead_letter[0].topic.id
  ack_deadline_seconds       = 60
  message_retention_duration = "${var.dead_letter_retention_seconds}s"
  labels                     = var.labels

  expiration_policy {
    ttl = ""
  }
}

# Without this and the grant on the subscription Pub/Sub forwards nothing and says nothing: the message is delivered for ever.
resource "google_pubsub_topic_iam_member" "dead_letter_agent" {
  count = var.own_dead_letters && local.has_policy ? 1 : 0

  project = var.project_id
  topic   = module.dead_letter[0].topic.name
  role    = "roles/pubsub.publisher"
  member  = var.pubsub_agent
}

resource "google_pubsub_topic_iam_member" "dead_letter_publisher" {
  for_each = var.dead_letter_publishers

  project = var.project_id
  topic   = module.dead_letter[0].topic.name
  role    = "roles/pubsub.publisher"
  member  = each.value
}

resource "google_pubsub_subscription_iam_member" "dead_letter_subscriber" {
  for_each = var.dead_letter_subscribers

  project      = var.project_id
  subscription = google_pubsub_subscription.dead_letter[0].name
  role         = "roles/pubsub.subscriber"
  member       = each.value

  lifecycle {
    replace_triggered_by = [google_pubsub_subscription.dead_letter[0].id]
  }
}

resource "google_pubsub_subscription_iam_member" "viewer" {
  for_each = var.viewers

  project      = var.project_id
  subscription = google_pubsub_subscription.this.name
  role         = "roles/pubsub.viewer"
  member       = each.value

  lifecycle {
    replace_triggered_by = [google_pubsub_subscription.this.id]
  }
}

resource "google_pubsub_subscription_iam_member" "subscriber" {
  for_each = var.subscribers

  project      = var.project_id
  subscription = google_pubsub_subscription.this.name
  role         = "roles/pubsub.subscriber"
  member       = each.value

  lifecycle {
    replace_triggered_by = [google_pubsub_subscription.this.id]
  }
}

resource "google_pubsub_subscription_iam_member" "agent" {
  count = local.has_policy ? 1 : 0

  project      = var.project_id
  subscription = google_pubsub_subscription.this.name
  role         = "roles/pubsub.subscriber"
  member       = var.pubsub_agent

  # A subscription that is replaced loses what was granted on it.
  lifecycle {
    replace_triggered_by = [google_pubsub_subscription.this.id]
  }
}
