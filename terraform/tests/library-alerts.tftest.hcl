# modules/library: its alert policies.

mock_provider "google" {
  source = "./tests/mocks"
}

variables {
  project_id = "my-project-1"
}

run "no_alerts_by_default" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name   = "shop"
    queues = { count = 0 }
  }

  assert {
    condition     = length(google_monitoring_alert_policy.gauge) == 0 && length(google_project_iam_member.metric_writer) == 0 && length(google_project_iam_member.metric_quota) == 0
    error_message = "Without alerts, the module must create no policy and no grant."
  }
}

run "alerts_on_firestore" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    queues        = { count = 0 }
    subscriptions = { "crm.v2" = { topic = "orders" }, mail = { topic = "orders", retention_seconds = 7200 } }
    alerts        = { notification_channels = ["projects/my-project-1/notificationChannels/1"], outbox_age_seconds = 120 }
  }

  assert {
    condition     = keys(google_monitoring_alert_policy.gauge) == ["PtkBlockedStreams", "PtkDeadLetters", "PtkGaugesAbsent", "PtkLongPause", "PtkOldOutbox", "PtkOldWait", "PtkOverdueDelays"]
    error_message = "Each Prometheus rule must have a policy."
  }

  assert {
    condition     = google_monitoring_alert_policy.gauge["PtkBlockedStreams"].conditions[0].condition_prometheus_query_language[0].query == "last_over_time(max by (database, database_name, subscription) (ptk_subscription_blocked{database=\"pubsub-toolkit\",subscription=~\"crm[.]v2|mail|\"} >= 0 or {__name__=\"ptk.subscription.blocked\",database=\"pubsub-toolkit\",subscription=~\"crm[.]v2|mail|\"} >= 0)[10m:1m]) > 0"
    error_message = "A query must select the service's database and subscriptions."
  }

  assert {
    condition = {
      for name, policy in google_monitoring_alert_policy.gauge :
      name => "${regex("\\d+$", policy.conditions[0].condition_prometheus_query_language[0].query)} for ${policy.conditions[0].condition_prometheus_query_language[0].duration}"
      } == {
      PtkBlockedStreams = "0 for 0s", PtkDeadLetters = "0 for 0s", PtkGaugesAbsent = "0 for 300s"
      PtkLongPause      = "3600 for 0s", PtkOldOutbox = "120 for 300s", PtkOldWait = "3600 for 300s", PtkOverdueDelays = "600 for 300s"
    }
    error_message = "The thresholds must follow alerts, and a pause must be reported after half of the shortest retention."
  }

  assert {
    condition     = length(google_project_iam_member.metric_writer) == 1 && alltrue([for policy in google_monitoring_alert_policy.gauge : policy.notification_channels == tolist(["projects/my-project-1/notificationChannels/1"])])
    error_message = "The service must be allowed to write metrics, and each policy must notify the channels."
  }
}

run "alerts_on_postgres" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name     = "shop"
    queues   = { count = 0 }
    postgres = { connection_name = "my-project-1:europe-west1:main", secret = "database-url" }
    alerts   = {}
  }

  assert {
    condition     = endswith(google_monitoring_alert_policy.gauge["PtkLongPause"].conditions[0].condition_prometheus_query_language[0].query, ",database=\"postgres:pubsub_toolkit\",subscription=~\"\"} >= 0)[10m:1m]) > 43200")
    error_message = "A query must select the service's schema."
  }
}

run "wrong_alert_channel" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name   = "shop"
    queues = { count = 0 }
    alerts = { notification_channels = ["on-call"] }
  }

  expect_failures = [var.alerts]
}

run "wrong_alert_threshold" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name   = "shop"
    queues = { count = 0 }
    alerts = { paused_seconds = -1 }
  }

  expect_failures = [var.alerts]
}

run "pause_alert_after_retention" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    queues        = { count = 0 }
    subscriptions = { mail = { topic = "orders", retention_seconds = 7200 } }
    alerts        = { paused_seconds = 7200 }
  }

  expect_failures = [google_monitoring_alert_policy.gauge]
}
