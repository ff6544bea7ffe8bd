# A change that would strand what waits is refused, until somebody says that nothing does.

mock_provider "google" {
  source = "./tests/mocks"

  override_data {
    target = data.google_cloudfunctions2_function.delay[0]
    values = {
      service_config = [{
        environment_variables = {
          DELAY_MODE    = "handler"
          FINAL_TOPIC   = "projects/my-project-1/topics/ptk-final"
          TARGET_TOPICS = "projects/my-project-1/topics/reminders"
          TASK_QUEUES   = "projects/my-project-1/locations/europe-west1/queues/ptk-delay-1-0,projects/my-project-1/locations/europe-west1/queues/ptk-delay-1-1"
        }
      }]
    }
  }
}

# These runs check no index, and indexes are slow to plan.
override_module {
  target  = module.firestore
  outputs = { database = "pubsub-toolkit" }
}

variables {
  project_id      = "my-project-1"
  source_archives = { functions = "./tests/fixtures/empty.zip", appengine = "./tests/fixtures/empty.zip" }
  features        = { delay = true, observability = false }
  delay           = { target_topics = ["reminders"] }
  queues          = { count = 2 }
}

run "applied" {
  command = apply
}

run "a_function_a_longer_retention_and_stored_retries" {
  command = plan

  variables {
    features = { delay = true, observability = false, stored_retries = false }
  }

  override_data {
    target = data.google_cloudfunctions2_function.dedup[0]
    values = { service_config = [{ environment_variables = { TASK_QUEUES = "a queue" } }] }
  }

  override_data {
    target = data.google_service_accounts.now
    values = { accounts = [{ account_id = "ptk-fifo" }] }
  }

  override_data {
    target = data.google_pubsub_subscription.now
    values = { message_retention_duration = "604801s" }
  }

  expect_failures = [terraform_data.stored_retries, terraform_data.turned_off, terraform_data.retained]
}

run "another_source" {
  command = plan

  variables {
    topics = { delayed = "orders-later" }
  }

  expect_failures = [terraform_data.lasting]
}

run "a_release_that_tasks_call" {
  command = plan

  variables {
    delay = { mode = "handler-less", target_topics = ["reminders"] }
  }

  expect_failures = [terraform_data.delayed]
}

run "a_topic_that_messages_wait_for" {
  command = plan

  variables {
    delay = { target_topics = [] }
  }

  expect_failures = [terraform_data.delayed]
}

run "a_queue_with_its_tasks" {
  command = plan

  variables {
    queues = { count = 1 }
  }

  expect_failures = [terraform_data.delayed]
}

run "a_queue_that_empties_itself" {
  command = plan

  variables {
    queues = { count = 1, draining = 1 }
  }
}

run "nothing_waits" {
  command = apply

  variables {
    drained = ["topics.delayed", "delay.target_topics"]
    topics  = { delayed = "orders-later" }
    delay   = { target_topics = [] }
  }
}

run "a_release_function_that_tasks_call" {
  command = plan

  override_data {
    target = data.google_service_accounts.now
    values = { accounts = [{ account_id = "ptk-release-invoker" }] }
  }

  expect_failures = [terraform_data.delayed]
}
