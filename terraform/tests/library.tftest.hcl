# modules/library: what it refuses, and what its environment holds. test/terraform/ sends messages through it.

mock_provider "google" {
  source = "./tests/mocks"
}

variables {
  project_id = "my-project-1"
}

run "wrong_names" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name            = "twenty-three-letters-ab"
    endpoint        = {}
    project_id      = "abcde"
    region          = "europe-west1-b"
    labels          = { Team = "a" }
    topics          = { ab = {} }
    subscriptions   = { google = { topic = "orders" } }
    service_account = { create = false }
    schedule        = { path = "work" }
    queues          = { count = 0, draining = 1 }
    firestore       = { name = "(default)" }
  }

  expect_failures = [var.project_id, var.name, var.region, var.labels, var.topics, var.subscriptions, var.service_account, var.endpoint, var.schedule, var.queues, var.firestore]
}

run "wrong_forms" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name            = "shop"
    endpoint        = { cloud_run = "projects/p/locations/l/services/shop" }
    topics          = { "projects/other/topics/orders" = {} }
    subscriptions   = { shipping = { topic = "topics/orders" } }
    service_account = { email = "shop@my-project-1.iam.gserviceaccount.com" }
    schedule        = { cron = "every minute" }
    queues          = { generation = 0 }
    firestore       = { location = "europe" }
  }

  expect_failures = [var.topics, var.subscriptions, var.service_account, var.endpoint, var.schedule, var.queues, var.firestore]
}

run "exactly_once_with_push" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    queues        = { count = 0 }
    endpoint      = { cloud_run = "shop" }
    subscriptions = { shipping = { topic = "orders", push_path = "/pubsub", exactly_once = true } }
    schemas       = ["orders@1a2b3c4d"]
  }

  expect_failures = [var.subscriptions, var.schemas]
}

run "schemas_in_two_projects" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name    = "shop"
    queues  = { count = 0 }
    schemas = ["orders", "projects/my-project-1/schemas/orders", "projects/other/schemas/invoices"]
  }

  assert {
    condition     = [for grant in google_pubsub_schema_iam_member.viewer : "${grant.project} ${grant.schema}"] == ["my-project-1 orders", "other invoices"]
    error_message = "Each schema needs one grant, in its own project."
  }
}

run "a_url_for_a_path" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = { url = "https://shop.example.com/" }
    subscriptions = { shipping = { topic = "orders", push_path = "https://shop.example.com/pubsub" } }
    queues        = { max_dispatches_per_second = 501 }
    firestore     = { collection_prefix = "a/b" }
  }

  expect_failures = [var.subscriptions, var.endpoint, var.queues, var.firestore]
}

run "a_filter_of_257_bytes" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = { cloud_run = "shop", url = "https://shop.example.com" }
    subscriptions = { shipping = { topic = "orders", filter = format("é%255s", "") } }
    queues        = { max_concurrent_dispatches = 1.5 }
    firestore     = { indexes = false }
  }

  expect_failures = [var.subscriptions, var.endpoint, var.queues, var.firestore]
}

run "a_short_ack_deadline" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = { cloud_run = "shop" }
    subscriptions = { shipping = { topic = "orders", ack_deadline_seconds = 9 } }
    firestore     = { create = false, delete_on_destroy = true }
  }

  expect_failures = [var.subscriptions, var.firestore]
}

run "a_long_retention" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = { cloud_run = "shop" }
    subscriptions = { shipping = { topic = "orders", retention_seconds = 2678401 } }
  }

  expect_failures = [var.subscriptions]
}

run "back_offs_the_wrong_way_round" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = { cloud_run = "shop" }
    subscriptions = { shipping = { topic = "orders", minimum_backoff_seconds = 20, maximum_backoff_seconds = 10 } }
  }

  expect_failures = [var.subscriptions]
}

run "too_few_attempts" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = { cloud_run = "shop" }
    subscriptions = { shipping = { topic = "orders", max_delivery_attempts = 4 } }
  }

  expect_failures = [var.subscriptions]
}

run "a_push_without_a_host" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = null
    queues        = { count = 0 }
    subscriptions = { shipping = { topic = "orders", push_path = "/pubsub" } }
  }

  expect_failures = [terraform_data.rules]
}

run "delays_without_a_release" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name     = "shop"
    endpoint = null
  }

  expect_failures = [terraform_data.rules]
}

run "a_schedule_without_a_host" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name     = "shop"
    endpoint = null
    queues   = { count = 0 }
    schedule = { path = "/tick" }
  }

  expect_failures = [terraform_data.rules]
}

run "queues_beside_a_release" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name     = "shop"
    endpoint = { cloud_run = "shop" }
    release = {
      kind    = "app_engine", url = null, caller = null, service = "default", database = "pubsub-toolkit", collection_prefix = ""
      queues  = ["projects/my-project-1/locations/europe-west1/queues/ptk-delay-1-0"]
      account = "ptk-release@my-project-1.iam.gserviceaccount.com"
    }
    firestore = { create = false, indexes = false }
    queues    = { count = 2 }
  }

  expect_failures = [terraform_data.rules]
}

run "another_database_than_the_release" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name     = "shop"
    endpoint = { cloud_run = "shop" }
    release = {
      kind    = "app_engine", url = null, caller = null, service = "default", database = "pubsub-toolkit", collection_prefix = ""
      queues  = ["projects/my-project-1/locations/europe-west1/queues/ptk-delay-1-0"]
      account = "ptk-release@my-project-1.iam.gserviceaccount.com"
    }
    firestore = { name = "shop" }
  }

  expect_failures = [terraform_data.rules]
}

run "a_name_that_the_module_takes" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name     = "shop"
    endpoint = { cloud_run = "shop" }
    topics   = { shop-probe = {} }
  }

  expect_failures = [terraform_data.rules]
}

run "two_pushes_to_one_path" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = { cloud_run = "shop" }
    subscriptions = { shipping = { topic = "orders", push_path = "/pubsub" }, billing = { topic = "orders", push_path = "/pubsub" } }
  }

  expect_failures = [terraform_data.rules]
}

run "a_push_that_nothing_wakes" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = { cloud_run = "shop" }
    subscriptions = { shipping = { topic = "orders", push_path = "/pubsub" } }
    queues        = { count = 0 }
    schedule      = { enabled = false }
  }

  expect_failures = [terraform_data.rules]
}

run "a_push_to_the_path_of_the_schedule" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = { cloud_run = "shop" }
    subscriptions = { shipping = { topic = "orders", push_path = "/work" } }
  }

  expect_failures = [terraform_data.rules]
}

run "a_path_of_a_disabled_schedule" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name     = "shop"
    endpoint = { cloud_run = "shop" }
    schedule = { enabled = false, path = "/tick" }
  }

  expect_failures = [terraform_data.rules]
}

run "a_dependency_without_cloud_run" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name                 = "shop"
    endpoint             = { url = "https://shop.example.com" }
    cloud_run_depends_on = ["shop"]
  }

  expect_failures = [terraform_data.rules]
}

run "limits_without_queues" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name   = "shop"
    queues = { count = 0, max_concurrent_dispatches = 5 }
  }

  expect_failures = [terraform_data.rules]
}

run "an_input_that_cannot_be_drained" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name     = "shop"
    endpoint = { cloud_run = "shop" }
    drained  = ["topics"]
  }

  expect_failures = [terraform_data.rules]
}

run "an_existing_account_and_the_release_on_app_engine" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name     = "shop"
    endpoint = null
    release = {
      kind    = "app_engine", url = null, caller = null, service = "default", database = "pubsub-toolkit", collection_prefix = ""
      queues  = ["projects/my-project-1/locations/europe-west1/queues/ptk-delay-1-0"]
      account = "ptk-release@my-project-1.iam.gserviceaccount.com"
    }
    firestore       = { create = false, indexes = false }
    service_account = { create = false, email = "own@my-project-1.iam.gserviceaccount.com" }
    subscriptions   = { shipping = { topic = "orders", filter = format("%256s", "") } }
  }

  assert {
    condition     = output.environment["RELEASE_SERVICE"] == "default" && join(" ", keys(output.environment)) == "DEAD_LETTER_TOPIC FIRESTORE_DATABASE GOOGLE_CLOUD_PROJECT PROBE_TOPIC RELEASE_SERVICE TASK_QUEUES"
    error_message = "environment: ${jsonencode(output.environment)}"
  }

  assert {
    condition     = google_project_iam_member.app_engine_viewer[0].member == "serviceAccount:own@my-project-1.iam.gserviceaccount.com" && length(google_service_account.service) == 0
    error_message = "the existing account is not the one that is used"
  }
}

run "on_cloud_run" {
  command = apply

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = { cloud_run = "shop" }
    firestore     = { collection_prefix = "shop-" }
    queues        = { draining = 1 }
    subscriptions = { shipping = { topic = "orders", push_path = "/pubsub", max_delivery_attempts = 100 } }
  }

  assert {
    condition     = output.environment["RELEASE_URL"] == "https://shop-123456789012.europe-west1.run.app" && output.environment["PUSH_AUDIENCE"] == output.url
    error_message = "environment: ${jsonencode(output.environment)}"
  }

  assert {
    condition     = join(" ", keys(output.environment)) == "COLLECTION_PREFIX DEAD_LETTER_TOPIC DRAINING_QUEUES FIRESTORE_DATABASE GOOGLE_CLOUD_PROJECT PROBE_TOPIC PUSH_ACCOUNT PUSH_AUDIENCE RELEASE_ACCOUNT RELEASE_URL TASK_QUEUES"
    error_message = "environment: ${jsonencode(output.environment)}"
  }
}

run "a_filter_on_a_subscription_with_messages" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = { cloud_run = "shop" }
    firestore     = { collection_prefix = "shop-" }
    queues        = { draining = 1 }
    subscriptions = { shipping = { topic = "orders", push_path = "/pubsub", filter = "attributes:a" } }
  }

  expect_failures = [terraform_data.lasting]
}

run "the_same_once_it_is_empty" {
  command = apply

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = { cloud_run = "shop" }
    firestore     = { collection_prefix = "shop-" }
    queues        = { draining = 1 }
    subscriptions = { shipping = { topic = "orders", push_path = "/pubsub", filter = "attributes:a" } }
    drained       = ["subscriptions.shipping"]
  }
}

run "a_subscription_is_removed" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = { cloud_run = "shop" }
    firestore     = { collection_prefix = "shop-" }
    queues        = { draining = 1 }
    subscriptions = { shipping = { topic = "orders", push_path = "/pubsub", filter = "attributes:a" } }
    drained       = []
  }

  override_data {
    target = data.google_pubsub_subscription.probe
    values = { effective_labels = { ptk-applied-0 = "s0000000" } }
  }

  expect_failures = [terraform_data.removals]
}

run "a_created_topic_is_removed" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = { cloud_run = "shop" }
    firestore     = { collection_prefix = "shop-" }
    queues        = { draining = 1 }
    subscriptions = { shipping = { topic = "orders", push_path = "/pubsub", filter = "attributes:a" } }
    drained       = []
  }

  override_data {
    target = data.google_pubsub_subscription.probe
    values = { effective_labels = { ptk-applied-0 = "c0000000" } }
  }

  expect_failures = [terraform_data.removals]
}

run "a_published_topic_is_removed" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = { cloud_run = "shop" }
    firestore     = { collection_prefix = "shop-" }
    queues        = { draining = 1 }
    subscriptions = { shipping = { topic = "orders", push_path = "/pubsub", filter = "attributes:a" } }
    drained       = []
  }

  override_data {
    target = data.google_pubsub_subscription.probe
    values = { effective_labels = { ptk-applied-0 = "p0000000" } }
  }

  expect_failures = [terraform_data.removals]
}

run "a_queue_is_removed" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = { cloud_run = "shop" }
    firestore     = { collection_prefix = "shop-" }
    queues        = { draining = 1 }
    subscriptions = { shipping = { topic = "orders", push_path = "/pubsub", filter = "attributes:a" } }
    drained       = []
  }

  override_data {
    target = data.google_pubsub_subscription.probe
    values = { effective_labels = { ptk-applied-0 = "q0000000" } }
  }

  expect_failures = [terraform_data.removals]
}

run "the_release_is_removed" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = { cloud_run = "shop" }
    firestore     = { collection_prefix = "shop-" }
    queues        = { draining = 1 }
    subscriptions = { shipping = { topic = "orders", push_path = "/pubsub", filter = "attributes:a" } }
    drained       = []
  }

  override_data {
    target = data.google_pubsub_subscription.probe
    values = { effective_labels = { ptk-applied-0 = "r0000000" } }
  }

  expect_failures = [terraform_data.removals]
}

run "a_shorter_retention" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name          = "shop"
    endpoint      = { cloud_run = "shop" }
    firestore     = { collection_prefix = "shop-" }
    queues        = { draining = 1 }
    subscriptions = { shipping = { topic = "orders", push_path = "/pubsub", filter = "attributes:a" } }
    drained       = []
  }

  override_data {
    target = data.google_pubsub_subscription.now
    values = { message_retention_duration = "604801s" }
  }

  expect_failures = [terraform_data.retained]
}
