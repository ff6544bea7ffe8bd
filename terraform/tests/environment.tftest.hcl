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
  features        = { dedup = true, fifo = true, delay = true, observability = false }
}

run "keys_follow_the_retention_and_leases_follow_the_ack_deadline" {
  command = plan

  variables {
    features     = { dedup = true, fifo = true, observability = false }
    subscription = { retention_seconds = 600, dead_letter_retention_seconds = 86400, ack_deadline_seconds = 61 }
  }

  assert {
    condition     = output.environment.dedup.DEDUP_TTL_SECONDS == "173400"
    error_message = "DEDUP_TTL_SECONDS: ${output.environment.dedup.DEDUP_TTL_SECONDS}"
  }

  assert {
    condition     = output.environment.dedup.DEDUP_LEASE_MS == "61000"
    error_message = "DEDUP_LEASE_MS: ${output.environment.dedup.DEDUP_LEASE_MS}"
  }
}

run "keys_outlive_tasks_and_the_release_counts_at_most_1000_attempts" {
  command = plan

  variables {
    subscription = { retention_seconds = 600, dead_letter_retention_seconds = 600 }
    queues       = { max_attempts = 1001 }
  }

  # 10 minutes, 31 days and one.
  assert {
    condition     = output.environment.dedup.DEDUP_TTL_SECONDS == "2765400" && output.environment.fifo.DEDUP_TTL_SECONDS == "2765400"
    error_message = "DEDUP_TTL_SECONDS: ${output.environment.dedup.DEDUP_TTL_SECONDS}"
  }

  assert {
    condition     = local.release_environment.DELAY_MAX_ATTEMPTS == "1000"
    error_message = "release: ${jsonencode(local.release_environment)}"
  }
}

run "the_release_counts_attempts_and_keys_outlive_dead_letters_by_a_day" {
  command = plan

  variables {
    queues = { max_attempts = 20 }
  }

  assert {
    condition     = local.release_environment.DELAY_MAX_ATTEMPTS == "20"
    error_message = "release: ${jsonencode(local.release_environment)}"
  }

  # 7 days, 31 days and one.
  assert {
    condition     = output.environment.dedup.DEDUP_TTL_SECONDS == "3369600" && output.environment.fifo.DEDUP_TTL_SECONDS == "3369600"
    error_message = "DEDUP_TTL_SECONDS: ${output.environment.dedup.DEDUP_TTL_SECONDS}"
  }
}

run "settings_of_the_user_are_passed_on" {
  command = plan

  variables {
    settings = {
      dedup   = { DEDUP_LEASE_MS = "60000", DEDUP_KEY = "payload:$.id" }
      fifo    = { FIFO_ON_POISON = "divert", FIFO_LANE_TOPIC = "lane", FIFO_HOLD_MS = "30000", SUBSCRIPTION = "ptk-fifo", DEDUP_MODE = "inbox" }
      delay   = { DELAY_LEDGER = "all" }
      release = { DELAY_MAX_ATTEMPTS = "30" }
    }
    queues = { max_attempts = 20 }
  }

  assert {
    condition     = output.environment.dedup.DEDUP_KEY == "payload:$.id" && output.environment.delay.DELAY_LEDGER == "all" && local.release_environment.DELAY_MAX_ATTEMPTS == "30"
    error_message = "environment: ${jsonencode(keys(output.environment.dedup))}"
  }

  assert {
    condition     = contains(keys(google_pubsub_topic_iam_member.publisher), "fifo projects/my-project-1/topics/lane")
    error_message = "the fifo function may not publish to its lane"
  }

  assert {
    condition     = output.environment.dedup.SUBSCRIPTION == "ptk-dedup" && output.environment.dedup.TASK_QUEUES == "projects/my-project-1/locations/europe-west1/queues/ptk-dedup-retries-1"
    error_message = "environment: ${jsonencode(output.environment.dedup)}"
  }
}

run "a_queue_that_empties_itself_takes_no_new_tasks" {
  command = apply

  variables {
    queues = { count = 2, draining = 1, generation = 7 }
  }

  assert {
    condition     = length(output.task_queues) == 3 && length(split(",", output.environment.delay.TASK_QUEUES)) == 2
    error_message = "TASK_QUEUES: ${output.environment.delay.TASK_QUEUES}"
  }

  assert {
    condition     = join(",", module.delay[0].queue_names) == "ptk-delay-7-0,ptk-delay-7-1,ptk-delay-7-2"
    error_message = "queues: ${join(", ", module.delay[0].queue_names)}"
  }
}

run "the_release_takes_calls_of_a_queue_that_empties_itself_and_makes_no_tasks_there" {
  command = apply

  module {
    source = "./modules/delay"
  }

  variables {
    region      = "europe-west1"
    name        = "ptk-delay"
    enqueuer    = "serviceAccount:delay@my-project-1.iam.gserviceaccount.com"
    release     = { email = "release@my-project-1.iam.gserviceaccount.com", member = "serviceAccount:release@my-project-1.iam.gserviceaccount.com" }
    environment = {}
    queues = {
      count                     = 2
      draining                  = 1
      generation                = 7
      max_dispatches_per_second = 500
      max_concurrent_dispatches = 1000
    }
    app_engine = {
      create         = true
      location       = "europe-west"
      service        = "default"
      instance_class = "F1"
      max_instances  = 1
      runtime        = "nodejs26"
      bucket         = "sources"
      object         = "appengine.zip"
    }
  }

  assert {
    condition     = google_app_engine_standard_app_version.release[0].env_variables.TASK_QUEUES == join(",", output.active_queues) && length(output.active_queues) == 2
    error_message = "TASK_QUEUES: ${google_app_engine_standard_app_version.release[0].env_variables.TASK_QUEUES}"
  }

  assert {
    condition     = google_app_engine_standard_app_version.release[0].env_variables.DRAINING_QUEUES == output.queues[2]
    error_message = "DRAINING_QUEUES: ${jsonencode(google_app_engine_standard_app_version.release[0].env_variables)}"
  }
}

run "a_handler_that_sends_needs_the_outbox" {
  command = plan

  variables {
    features = {}
    settings = { dedup = { DEDUP_MODE = "inbox" } }
  }

  assert {
    condition     = contains(local.collections, "ptk-outbox")
    error_message = "collections: ${join(", ", local.collections)}"
  }
}
