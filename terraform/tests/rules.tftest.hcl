# What variables together cannot mean is an error of the plan.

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

run "missing_archive" {
  command = plan

  variables {
    source_archives = { functions = "./nowhere/functions.zip" }
  }

  expect_failures = [terraform_data.rules]
}

run "missing_archive_of_app_engine" {
  command = plan

  variables {
    features        = { delay = true }
    source_archives = { functions = "./tests/fixtures/empty.zip", appengine = "./nowhere/appengine.zip" }
  }

  expect_failures = [terraform_data.rules]
}

run "unknown_setting" {
  command = plan

  variables {
    settings = { dedup = { DEDUP_LEASES_MS = "60000" } }
  }

  expect_failures = [terraform_data.rules]
}

run "setting_of_another_deployable" {
  command = plan

  variables {
    settings = { dedup = { FIFO_EARLY = "park" } }
  }

  expect_failures = [terraform_data.rules]
}

run "setting_that_follows_from_others" {
  command = plan

  variables {
    settings = { dedup = { DEDUP_TTL_SECONDS = "60" } }
  }

  expect_failures = [terraform_data.rules]
}

run "setting_out_of_range" {
  command = plan

  variables {
    settings = { fifo = { FIFO_HOLD_MS = "30001" } }
  }

  expect_failures = [terraform_data.rules]
}

run "setting_that_is_no_number" {
  command = plan

  variables {
    settings = { fifo = { FIFO_HOLD_MS = "1s" } }
  }

  expect_failures = [terraform_data.rules]
}

run "setting_that_is_none_of_the_choices" {
  command = plan

  variables {
    settings = { dedup = { DEDUP_MODE = "once" } }
  }

  expect_failures = [terraform_data.rules]
}

run "setting_of_another_form" {
  command = plan

  variables {
    settings = { fifo = { FIFO_START_AT = "0" } }
  }

  expect_failures = [terraform_data.rules]
}

run "function_that_outlasts_the_ack_deadline" {
  command = plan

  variables {
    functions    = { timeout_seconds = 61 }
    subscription = { ack_deadline_seconds = 60 }
  }

  expect_failures = [terraform_data.rules]
}

run "lease_below_the_ack_deadline" {
  command = plan

  variables {
    settings = { dedup = { DEDUP_LEASE_MS = "59999" } }
  }

  expect_failures = [terraform_data.rules]
}

run "lease_of_fifo_below_the_ack_deadline" {
  command = plan

  variables {
    features = { fifo = true }
    settings = { fifo = { DEDUP_LEASE_MS = "59999" } }
  }

  expect_failures = [terraform_data.rules]
}

run "early_messages_that_use_up_their_attempts" {
  command = plan

  variables {
    features = { fifo = true }
    fifo     = { max_delivery_attempts = 99 }
    settings = { fifo = { FIFO_EARLY = "nack" } }
  }

  expect_failures = [terraform_data.rules]
}

run "lane_without_a_topic" {
  command = plan

  variables {
    features = { fifo = true }
    settings = { fifo = { FIFO_ON_POISON = "divert" } }
  }

  expect_failures = [terraform_data.rules]
}

run "a_diversion_topic_without_diversion" {
  command = plan

  variables {
    features = { fifo = true }
    settings = { fifo = { FIFO_LANE_TOPIC = "lane" } }
  }

  expect_failures = [terraform_data.rules]
}

run "external_effects_in_shadow_mode" {
  command = plan

  variables {
    settings = { dedup = { DEDUP_MODE = "shadow", DEDUP_EFFECTS = "external" } }
  }

  expect_failures = [terraform_data.rules]
}

run "inbox_on_redis" {
  command = plan

  variables {
    dedup_backend = "redis"
    settings      = { dedup = { DEDUP_MODE = "inbox" } }
  }

  expect_failures = [terraform_data.rules]
}

run "version_of_the_other_cache" {
  command = plan

  variables {
    dedup_backend = "valkey"
    cache         = { version = "REDIS_7_2" }
  }

  expect_failures = [terraform_data.rules]
}

run "redis_that_does_not_speak_resp3" {
  command = plan

  variables {
    dedup_backend = "redis"
    cache         = { version = "REDIS_5_0" }
  }

  expect_failures = [terraform_data.rules]
}

run "the_oldest_redis" {
  command = plan

  variables {
    dedup_backend = "redis"
    cache         = { version = "REDIS_6_X" }
  }
}

run "application_that_is_somewhere" {
  command = plan

  variables {
    features   = { delay = true }
    app_engine = { create = false }
  }

  expect_failures = [terraform_data.rules]
}

run "queues_beside_app_engine" {
  command = plan

  variables {
    features = { delay = true }
    queues   = { region = "europe-west3" }
  }

  expect_failures = [terraform_data.rules]
}

run "queues_beside_an_application_that_exists_in_another_region" {
  command = plan

  variables {
    features   = { delay = true }
    queues     = { region = "europe-west1" }
    app_engine = { create = false, location = "us-central" }
  }

  expect_failures = [terraform_data.rules]
}

run "first_service_that_is_not_default" {
  command = plan

  variables {
    features   = { delay = true }
    app_engine = { service = "release" }
  }

  expect_failures = [terraform_data.rules]
}

run "messages_without_a_ledger_entry" {
  command = plan

  variables {
    features = { delay = true }
    settings = { delay = { DELAY_LEDGER = "ids" } }
  }

  expect_failures = [terraform_data.rules]
}

run "ledger_that_nobody_asks" {
  command = plan

  variables {
    features = { delay = true }
    delay    = { mode = "handler-less" }
    settings = { delay = { DELAY_LEDGER = "all" } }
  }

  expect_failures = [terraform_data.rules]
}

run "valkey_that_is_smaller_than_asked" {
  command = plan

  variables {
    dedup_backend = "valkey"
    cache         = { memory_size_gb = 10 }
  }

  expect_failures = [terraform_data.rules]
}

run "valkey_as_large_as_asked" {
  command = plan

  variables {
    dedup_backend = "valkey"
    cache         = { memory_size_gb = 10, node_type = "HIGHMEM_MEDIUM" }
  }
}

run "node_type_of_redis" {
  command = plan

  variables {
    dedup_backend = "redis"
    cache         = { node_type = "HIGHMEM_MEDIUM" }
  }

  expect_failures = [terraform_data.rules]
}

run "valkey_without_the_replicas_of_its_tier" {
  command = plan

  variables {
    dedup_backend = "valkey"
    cache         = { tier = "STANDARD_HA" }
  }

  expect_failures = [terraform_data.rules]
}

run "redis_without_the_replicas_of_its_count" {
  command = plan

  variables {
    dedup_backend = "redis"
    cache         = { replica_count = 1 }
  }

  expect_failures = [terraform_data.rules]
}

run "replicas_for_either_engine" {
  command = plan

  variables {
    dedup_backend = "valkey"
    cache         = { tier = "STANDARD_HA", replica_count = 1 }
  }
}

run "two_tiers_of_one" {
  command = plan

  variables {
    cache = { two_tier = true }
  }

  expect_failures = [terraform_data.rules]
}

run "head_of_a_stream_that_may_go" {
  command = plan

  variables {
    features = { fifo = true }
    fifo     = { max_delivery_attempts = 6 }
  }

  expect_failures = [terraform_data.rules]
}

run "tasks_that_end_unseen" {
  command = plan

  variables {
    features = { delay = true }
    delay    = { mode = "handler-less" }
    queues   = { max_attempts = 20 }
  }

  expect_failures = [terraform_data.rules]
}

run "early_messages_with_100_attempts" {
  command = plan

  variables {
    features = { fifo = true }
    fifo     = { max_delivery_attempts = 100 }
    settings = { fifo = { FIFO_EARLY = "nack" } }
  }
}

run "early_messages_without_end" {
  command = plan

  variables {
    features = { fifo = true }
    fifo     = { max_delivery_attempts = 0 }
    settings = { fifo = { FIFO_EARLY = "nack" } }
  }
}

run "early_messages_that_park_take_any" {
  command = plan

  variables {
    features = { fifo = true }
    fifo     = { max_delivery_attempts = 7 }
  }
}

run "queues_beside_app_engine_by_its_other_name" {
  command = plan

  variables {
    features   = { delay = true }
    queues     = { region = "us-central1" }
    app_engine = { create = false, location = "us-central" }
  }
}

run "one_topic_for_both_ends_of_a_delay" {
  command = plan

  variables {
    features = { delay = true }
    topics   = { final = "orders", delayed = "projects/my-project-1/topics/orders" }
  }

  expect_failures = [terraform_data.rules]
}

run "drained_that_is_no_input" {
  command = plan

  variables {
    drained = ["labels"]
  }

  expect_failures = [terraform_data.rules]
}

run "dispatches_that_follow_the_instances" {
  command = plan

  variables {
    features   = { delay = true }
    queues     = { count = 3, draining = 1 }
    app_engine = { max_instances = 20 }
  }

  assert {
    condition     = local.dispatches == 50
    error_message = "dispatches: ${local.dispatches}"
  }
}

run "stored_retries_without_a_database" {
  command = plan

  variables {
    features      = { stored_retries = true }
    dedup_backend = "redis"
  }

  expect_failures = [terraform_data.rules]
}

run "postgres_with_two_databases" {
  command = plan

  variables {
    postgres  = { connection_name = "my-project-1:europe-west1:main", secret = "database-url" }
    firestore = { collection_prefix = "shop-" }
  }

  expect_failures = [terraform_data.rules]
}

run "postgres_with_two_tier" {
  command = plan

  variables {
    postgres      = { connection_name = "my-project-1:europe-west1:main", secret = "database-url" }
    dedup_backend = "redis"
    cache         = { two_tier = true }
  }

  expect_failures = [terraform_data.rules]
}

run "postgres_with_a_connector_in_another_region" {
  command = plan

  variables {
    postgres = { connection_name = "my-project-1:europe-west1:main", secret = "database-url", vpc_connector = "projects/my-project-1/locations/us-east1/connectors/to-sql" }
  }

  expect_failures = [terraform_data.rules]
}

run "sinks_with_a_service_without_an_https_sink" {
  command = plan

  variables {
    sinks         = { dedup = "topic:out" }
    sink_services = { dedup = "orders" }
  }

  expect_failures = [terraform_data.rules]
}

run "sinks_with_a_service_of_a_disabled_feature" {
  command = plan

  variables {
    features      = { fifo = false }
    sinks         = { fifo = "https://orders.example.com/handle" }
    sink_services = { fifo = "orders" }
  }

  expect_failures = [terraform_data.rules]
}

run "sinks_with_a_service_of_a_function_without_a_sink" {
  command = plan

  variables {
    sink_services = { delay = "orders" }
  }

  expect_failures = [terraform_data.rules]
}

run "sinks_with_an_audience_without_an_https_sink" {
  command = plan

  variables {
    sinks    = {}
    settings = { dedup = { SINK_AUDIENCE = "orders" } }
  }

  expect_failures = [terraform_data.rules]
}

run "an_own_topic_by_its_name" {
  command = plan

  variables {
    sinks = { dedup = "topic:ptk-dedup-out" }
  }

  expect_failures = [terraform_data.rules]
}

run "an_https_sink_that_may_take_longer_than_any_call" {
  command = plan

  variables {
    sinks    = { dedup = "https://orders.example.com" }
    settings = { dedup = { SINK_TIMEOUT_MS = "300001" } }
  }

  expect_failures = [terraform_data.rules]
}
