mock_provider "google" {
  source = "./tests/mocks"
}

run "a_subscription_keeps_its_dead_letters" {
  command = apply

  module {
    source = "./modules/subscription"
  }

  variables {
    project_id                    = "my-project-1"
    name                          = "orders"
    topic_id                      = "projects/my-project-1/topics/orders"
    pubsub_agent                  = "serviceAccount:service-1@gcp-sa-pubsub.iam.gserviceaccount.com"
    ack_deadline_seconds          = 60
    retention_seconds             = 604800
    minimum_backoff_seconds       = 10
    maximum_backoff_seconds       = 600
    max_delivery_attempts         = 10
    dead_letter_retention_seconds = 2678400
    push                          = { endpoint = "https://example.org", account = "caller@my-project-1.iam.gserviceaccount.com" }
  }

  assert {
    condition     = google_pubsub_subscription.dead_letter[0].message_retention_duration == "2678400s" && google_pubsub_subscription.dead_letter[0].expiration_policy[0].ttl == ""
    error_message = "the subscription on the dead letters ends"
  }

  assert {
    condition     = google_pubsub_subscription.this.dead_letter_policy[0].max_delivery_attempts == 10 && google_pubsub_subscription.this.expiration_policy[0].ttl == ""
    error_message = "no dead-letter policy"
  }

  assert {
    condition     = !google_pubsub_subscription.this.enable_message_ordering
    error_message = "message ordering is on"
  }

  assert {
    condition     = google_pubsub_topic_iam_member.dead_letter_agent[0].member == var.pubsub_agent && google_pubsub_subscription_iam_member.agent[0].member == var.pubsub_agent
    error_message = "Pub/Sub may not forward"
  }
}

run "without_attempts_there_is_no_policy_but_a_topic" {
  command = plan

  module {
    source = "./modules/subscription"
  }

  variables {
    project_id                    = "my-project-1"
    name                          = "orders"
    topic_id                      = "projects/my-project-1/topics/orders"
    pubsub_agent                  = "serviceAccount:service-1@gcp-sa-pubsub.iam.gserviceaccount.com"
    ack_deadline_seconds          = 60
    retention_seconds             = 604800
    minimum_backoff_seconds       = 10
    maximum_backoff_seconds       = 600
    max_delivery_attempts         = 0
    dead_letter_retention_seconds = 2678400
  }

  assert {
    condition     = length(google_pubsub_subscription.this.dead_letter_policy) == 0 && length(google_pubsub_subscription.this.push_config) == 0
    error_message = "there is a policy"
  }

  assert {
    condition     = module.dead_letter[0].topic.name == "orders-dead-letter"
    error_message = "topic: ${module.dead_letter[0].topic.name}"
  }
}

run "lateness_is_what_the_release_logs" {
  command = apply

  module {
    source = "./modules/observability"
  }

  variables {
    project_id                = "my-project-1"
    name_prefix               = "ptk-a"
    thresholds                = { oldest_unacked_seconds = 600, lateness_seconds = 30, queue_depth = 1000, failed_requests = 20, cache_memory_percent = 80 }
    functions                 = {}
    subscriptions             = {}
    dead_letter_subscriptions = {}
    app_engine_service        = "release"
  }

  assert {
    condition     = google_logging_metric.lateness["release"].filter == "resource.type = \"gae_app\" AND resource.labels.module_id = \"release\" AND jsonPayload.message = \"delayed message published\""
    error_message = "filter: ${google_logging_metric.lateness["release"].filter}"
  }

  assert {
    condition     = google_monitoring_alert_policy.lateness["release"].conditions[0].condition_prometheus_query_language[0].query == "histogram_quantile(0.99, sum by (le) (increase(logging_googleapis_com:user_ptk_a_lateness_bucket{monitored_resource=\"gae_app\"}[5m]))) > 30000"
    error_message = "query: ${google_monitoring_alert_policy.lateness["release"].conditions[0].condition_prometheus_query_language[0].query}"
  }

  assert {
    condition     = google_monitoring_alert_policy.lateness["release"].conditions[0].condition_prometheus_query_language[0].disable_metric_validation
    error_message = "the first apply would fail: there is no such metric yet"
  }
}

run "a_redis_that_fills_up_is_told_of" {
  command = apply

  module {
    source = "./modules/observability"
  }

  variables {
    project_id                = "my-project-1"
    name_prefix               = "ptk-a"
    thresholds                = { oldest_unacked_seconds = 600, lateness_seconds = 30, queue_depth = 1000, failed_requests = 20, cache_memory_percent = 85 }
    functions                 = {}
    subscriptions             = {}
    dead_letter_subscriptions = {}
    cache                     = { engine = "redis", name = "projects/my-project-1/locations/europe-west1/instances/ptk-dedup" }
  }

  assert {
    condition     = google_monitoring_alert_policy.metric["full cache"].conditions[0].condition_threshold[0].filter == "resource.type = \"redis_instance\" AND resource.labels.instance_id = \"projects/my-project-1/locations/europe-west1/instances/ptk-dedup\" AND metric.type = \"redis.googleapis.com/stats/memory/usage_ratio\""
    error_message = "filter: ${google_monitoring_alert_policy.metric["full cache"].conditions[0].condition_threshold[0].filter}"
  }

  assert {
    condition     = google_monitoring_alert_policy.metric["full cache"].conditions[0].condition_threshold[0].threshold_value == 0.85
    error_message = "threshold: ${google_monitoring_alert_policy.metric["full cache"].conditions[0].condition_threshold[0].threshold_value}"
  }
}

run "an_alert_quotes_its_variables_for_a_shell" {
  command = apply

  module {
    source = "./modules/observability"
  }

  variables {
    project_id                = "my-project-1"
    name_prefix               = "ptk-a"
    thresholds                = { oldest_unacked_seconds = 600, lateness_seconds = 30, queue_depth = 1000, failed_requests = 20, cache_memory_percent = 85 }
    functions                 = {}
    subscriptions             = {}
    dead_letter_subscriptions = { dedup = "ptk-dedup-dead-letter" }
    commands_environment      = { dedup = { DEDUP_KEY = "payload:$['order id']" } }
  }

  assert {
    condition     = strcontains(google_monitoring_alert_policy.metric["dead letters dedup"].documentation[0].content, "export DEDUP_KEY='payload:$['\\''order id'\\'']'\n")
    error_message = google_monitoring_alert_policy.metric["dead letters dedup"].documentation[0].content
  }
}

run "a_valkey_that_fills_up_is_told_of" {
  command = apply

  module {
    source = "./modules/observability"
  }

  variables {
    project_id                = "my-project-1"
    name_prefix               = "ptk-a"
    thresholds                = { oldest_unacked_seconds = 600, lateness_seconds = 30, queue_depth = 1000, failed_requests = 20, cache_memory_percent = 85 }
    functions                 = {}
    subscriptions             = {}
    dead_letter_subscriptions = {}
    cache                     = { engine = "valkey", name = "ptk-dedup" }
  }

  assert {
    condition     = google_monitoring_alert_policy.metric["full cache"].conditions[0].condition_threshold[0].filter == "resource.type = \"memorystore.googleapis.com/Instance\" AND resource.labels.instance_id = \"ptk-dedup\" AND metric.type = \"memorystore.googleapis.com/instance/memory/maximum_utilization\""
    error_message = "filter: ${google_monitoring_alert_policy.metric["full cache"].conditions[0].condition_threshold[0].filter}"
  }

  assert {
    condition     = google_monitoring_alert_policy.metric["full cache"].conditions[0].condition_threshold[0].threshold_value == 0.85
    error_message = "threshold: ${google_monitoring_alert_policy.metric["full cache"].conditions[0].condition_threshold[0].threshold_value}"
  }
}

run "topic_name_too_short" {
  command = plan

  module {
    source = "./modules/topic"
  }

  variables {
    project_id = "my-project-1"
    name       = "ab"
  }

  expect_failures = [var.name]
}

run "topic_name_of_google" {
  command = plan

  module {
    source = "./modules/topic"
  }

  variables {
    project_id = "my-project-1"
    name       = "google-orders"
  }

  expect_failures = [var.name]
}

run "a_function_name_too_long_for_its_invoker" {
  command = plan

  module {
    source = "./modules/functions"
  }

  variables {
    project_id      = "my-project-1"
    region          = "europe-west1"
    name            = "fifteen-letters-release"
    entry_point     = "release"
    runtime         = "nodejs26"
    source_code     = { bucket = "b", object = "o", builder_id = "i", repository = "r" }
    account_email   = "release@my-project-1.iam.gserviceaccount.com"
    environment     = {}
    timeout_seconds = 60
    memory          = "512Mi"
    cpu             = 1
    concurrency     = 10
    max_instances   = 1
    ingress         = "ALLOW_INTERNAL_ONLY"
  }

  expect_failures = [var.name]
}
