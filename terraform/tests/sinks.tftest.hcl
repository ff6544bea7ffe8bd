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
  source_archives = { functions = "./tests/fixtures/empty.zip" }
  features        = { dedup = true, fifo = true, observability = false }
  functions       = { timeout_seconds = 100, concurrency = 4 }
  subscription    = { ack_deadline_seconds = 100 }
  sinks           = { dedup = "https://orders-abc-ew.a.run.app/handle?a=1", fifo = "https://orders.example.com/handle" }
}

run "a_sink_gets_no_token_by_default" {
  command = plan

  assert {
    condition     = !can(output.environment.dedup.SINK_AUDIENCE) && !can(output.environment.fifo.SINK_AUDIENCE) && length(google_cloud_run_v2_service_iam_member.sink) == 0
    error_message = "sinks alone must add no audience and no grant"
  }

  assert {
    condition     = output.environment.dedup.SINK_CONCURRENCY == "4" && output.environment.fifo.SINK_CONCURRENCY == "4"
    error_message = "stored messages must obey functions.concurrency"
  }
}

run "a_short_name_is_in_this_project_and_region" {
  command = plan

  variables {
    sink_services = { dedup = "orders" }
  }

  assert {
    condition     = output.environment.dedup.SINK_AUDIENCE == "https://orders-abc-ew.a.run.app" && !can(output.environment.fifo.SINK_AUDIENCE)
    error_message = "dedup: ${output.environment.dedup.SINK_AUDIENCE}"
  }

  assert {
    condition     = [for name, grant in google_cloud_run_v2_service_iam_member.sink : "${name} ${grant.role} ${grant.project} ${grant.location} ${grant.name}"] == ["dedup roles/run.invoker my-project-1 europe-west1 orders"]
    error_message = "dedup alone must get roles/run.invoker on orders"
  }
}

run "a_custom_domain_gets_the_url_of_its_service_as_audience" {
  command = plan

  variables {
    sink_services = { fifo = "projects/other/locations/us-central1/services/ledger" }
  }

  assert {
    condition     = output.environment.fifo.SINK_AUDIENCE == "https://ledger-123456789012.us-central1.run.app" && data.google_project.sink["fifo"].project_id == "other"
    error_message = "fifo: ${output.environment.fifo.SINK_AUDIENCE}"
  }

  assert {
    condition     = [for name, grant in google_cloud_run_v2_service_iam_member.sink : "${name} ${grant.project} ${grant.location} ${grant.name}"] == ["fifo other us-central1 ledger"]
    error_message = "fifo alone must get a grant on ledger"
  }
}

run "the_audience_has_no_traffic_tag_and_settings_override_it" {
  command = plan

  variables {
    sinks         = { dedup = "https://canary---orders-abc-ew.a.run.app:443", fifo = "https://orders.example.com/handle" }
    sink_services = { dedup = "orders", fifo = "orders" }
    settings      = { fifo = { SINK_AUDIENCE = "orders.example.com" } }
  }

  assert {
    condition     = output.environment.dedup.SINK_AUDIENCE == "https://orders-abc-ew.a.run.app" && output.environment.fifo.SINK_AUDIENCE == "orders.example.com"
    error_message = "dedup: ${output.environment.dedup.SINK_AUDIENCE}; fifo: ${output.environment.fifo.SINK_AUDIENCE}"
  }
}
