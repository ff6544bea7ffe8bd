mock_provider "google" {
  source = "./tests/mocks"
}

# These runs check no index, and indexes are slow to plan.
override_module {
  target  = module.firestore
  outputs = { database = "pubsub-toolkit" }
}

variables {
  project_id      = "my-project-1"
  source_archives = { functions = "./tests/fixtures/empty.zip", appengine = "./tests/fixtures/empty.zip" }
}

run "routes_with_different_filters_share_a_topic_and_a_sink" {
  command = plan

  variables {
    routes = {
      billing = { topic = "orders", url = "https://billing.example.com", filter = "attributes:a" }
      mail    = { topic = "orders", url = "https://billing.example.com", filter = "attributes:b", rate_per_second = 10000 }
    }
  }

  assert {
    condition     = keys(module.topic) == ["routes/orders"] && keys(module.function) == ["route-billing", "route-mail"]
    error_message = "two routes must create one topic and two functions"
  }

  assert {
    condition     = local.deployed.route-billing.max_instances == 20 && local.deployed.route-mail.max_instances == 1 && output.environment.route-mail.SINK_RATE_PER_SECOND == "10000"
    error_message = "a route with only a rate must have one instance"
  }
}

run "routes_have_no_dead_letter_policy_and_need_no_backoff" {
  command = plan

  variables {
    routes       = { billing = { topic = "orders", url = "https://billing.example.com" } }
    subscription = { minimum_backoff_seconds = 0 }
  }
}

run "a_dead_letter_policy_beside_a_route_needs_a_backoff" {
  command = plan

  variables {
    sinks        = { dedup = "https://orders.example.com" }
    routes       = { billing = { topic = "orders", url = "https://billing.example.com" } }
    subscription = { minimum_backoff_seconds = 0 }
  }

  expect_failures = [terraform_data.rules]
}

run "without_the_relay_a_route_publishes_only_to_its_diversion_topic" {
  command = plan

  variables {
    features = { route_relay = false, fifo = true }
    routes = {
      billing = { topic = "orders", url = "https://billing.example.com" }
      mail    = { topic = "projects/other/topics/customers", url = "https://mail.example.com", settings = { FIFO_ON_POISON = "divert", FIFO_LANE_TOPIC = "lane" } }
    }
  }

  assert {
    condition     = [for grant in keys(local.publishers) : grant if startswith(grant, "route-")] == ["route-mail projects/my-project-1/topics/lane"]
    error_message = jsonencode(keys(local.publishers))
  }

  assert {
    condition     = contains(local.scheduled.fifo, "relay") && contains(keys(local.publishers), "fifo projects/other/topics/customers")
    error_message = "The fifo function must keep its relay, also for the topics of routes."
  }
}

run "relay_topics_without_a_relay" {
  command = plan

  variables {
    features = { route_relay = false }
    fifo     = { relay_topics = ["audit"] }
    routes   = { billing = { topic = "orders", url = "https://billing.example.com" } }
  }

  expect_failures = [terraform_data.rules]
}

run "a_low_rate_limits_the_instances" {
  command = plan

  variables {
    routes = { billing = { topic = "projects/other/topics/orders", url = "https://billing.example.com", concurrency = 100, rate_per_second = 0.025 } }
  }

  assert {
    condition     = length(module.topic) == 0 && local.deployed.route-billing.max_instances == 2 && output.environment.route-billing.SINK_RATE_PER_SECOND == "0.0125" && output.environment.route-billing.SINK_CONCURRENCY == "20"
    error_message = jsonencode(output.environment)
  }
}

run "a_route_keeps_the_final_topic_and_has_a_queue_without_stored_retries" {
  command = plan

  variables {
    enable_apis = false
    routes      = { billing = { topic = "ptk-final", url = "https://billing.example.com", service = "billing" } }
  }

  assert {
    condition     = keys(module.topic) == ["final"] && keys(google_cloud_tasks_queue.retries) == ["route-billing"] && output.environment.route-billing.SINK_AUDIENCE == "https://billing-123456789012.europe-west1.run.app"
    error_message = jsonencode(output.environment)
  }
}

run "a_configured_dedup_function_stays_and_delivers_a_second_time" {
  command = plan

  variables {
    sinks  = { dedup = "https://billing.example.com/" }
    routes = { billing = { topic = "ptk-final", url = "https://billing.example.com" } }
  }

  expect_failures = [terraform_data.rules]
}

run "a_function_that_times_out_before_its_sink" {
  command = plan

  variables {
    sinks     = { dedup = "https://orders.example.com/" }
    settings  = { dedup = { SINK_TIMEOUT_MS = "20000" } }
    functions = { timeout_seconds = 20 }
  }

  expect_failures = [terraform_data.rules]
}

run "default_timeouts_with_a_longer_ack_deadline" {
  command = plan

  variables {
    sinks        = { dedup = "https://orders.example.com/" }
    subscription = { ack_deadline_seconds = 120 }
  }

  assert {
    condition     = local.deployed.dedup.timeout_seconds == 100 && local.deployed.dedup.ack_deadline_seconds == 120
    error_message = jsonencode(local.deployed)
  }
}

run "delayed_messages_without_a_target" {
  command = plan

  variables {
    features = { delay = true }
    routes   = { billing = { topic = "orders", url = "https://billing.example.com" } }
  }

  expect_failures = [terraform_data.rules]
}

run "a_route_keeps_its_topic_when_topics_final_names_it" {
  command = plan

  variables {
    features = { delay = true }
    topics   = { final = "ptk-final" }
    routes   = { billing = { topic = "ptk-final", url = "https://billing.example.com" } }
  }

  assert {
    condition     = contains(keys(local.made_topics), "final")
    error_message = "The route's topic is not created."
  }
}

run "a_route_name_too_long_for_its_account" {
  command = plan

  variables {
    routes = { customer-notification = { topic = "orders", url = "https://billing.example.com" } }
  }

  expect_failures = [google_service_account.deployable]
}

run "a_route_on_the_delayed_topic" {
  command = plan

  variables {
    features = { delay = true }
    topics   = { final = "orders" }
    routes   = { billing = { topic = "ptk-delayed", url = "https://billing.example.com" } }
  }

  expect_failures = [terraform_data.rules]
}

run "a_setting_that_a_route_does_not_allow" {
  command = plan

  variables {
    routes = { billing = { topic = "orders", url = "https://billing.example.com", settings = { FIFO_EARLY = "nack" } } }
  }

  expect_failures = [terraform_data.rules]
}

run "the_last_route_is_removed" {
  command = plan

  variables {
    # Otherwise a first plan reads the accounts only after their API is enabled.
    enable_apis = false
  }

  override_data {
    target = data.google_service_accounts.now
    values = { accounts = [{ account_id = "ptk-route-billing", display_name = "Pub/Sub toolkit route-billing: runs the function" }] }
  }

  expect_failures = [terraform_data.removed_routes]
}
