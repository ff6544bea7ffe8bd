# The input postgres of both modules. test/terraform/ sends messages through a real server.

mock_provider "google" {
  source = "./tests/mocks"
}

variables {
  project_id      = "my-project-1"
  source_archives = { functions = "./tests/fixtures/empty.zip", appengine = "./tests/fixtures/empty.zip" }
}

run "nothing_uses_it" {
  command = plan

  variables {
    postgres      = { connection_name = "my-project-1:europe-west1:main", secret = "database-url" }
    dedup_backend = "redis"
  }

  expect_failures = [terraform_data.rules]
}

run "app_engine_in_another_region" {
  command = plan

  variables {
    postgres   = { connection_name = "my-project-1:europe-west1:main", secret = "database-url", vpc_connector = "projects/my-project-1/locations/europe-west1/connectors/to-sql" }
    features   = { delay = true }
    app_engine = { create = false, location = "us-central" }
  }

  expect_failures = [terraform_data.rules]
}

run "an_instance_and_a_secret_in_other_projects" {
  command = plan

  variables {
    postgres = { connection_name = "example.com:data:europe-west1:main", secret = "projects/vault/secrets/url", secret_version = "7", schema = "shop" }
    settings = { dedup = { DEDUP_MODE = "inbox" } }
  }

  assert {
    condition     = local.environment.dedup.STORE == "postgres" && local.environment.dedup.DATABASE_URL_SECRET == "projects/vault/secrets/url/versions/7" && local.environment.dedup.DATABASE_SCHEMA == "shop" && local.environment.dedup.CLOUD_SQL_IP_TYPE == "public"
    error_message = "The function must be told the secret, the schema and the address type."
  }

  assert {
    condition     = length(module.firestore) == 0 && length(google_project_iam_member.datastore_user) == 0
    error_message = "There must be no Firestore and no grant on it."
  }
}

run "keys_in_redis_and_streams_in_postgres" {
  command = plan

  variables {
    postgres      = { connection_name = "my-project-1:europe-west1:main", secret = "database-url" }
    dedup_backend = "redis"
    features      = { fifo = true }
  }

  assert {
    condition     = local.environment.dedup.STORE == "redis" && !contains(keys(local.environment.dedup), "CLOUD_SQL_INSTANCE") && local.environment.fifo.STORE == "postgres"
    error_message = "Only fifo may use Postgres."
  }
}

run "library_an_instance_name" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name     = "shop"
    queues   = { count = 0 }
    postgres = { connection_name = "main", secret = "database-url" }
  }

  expect_failures = [var.postgres]
}

run "library_a_url_for_the_secret" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name     = "shop"
    queues   = { count = 0 }
    postgres = { connection_name = "my-project-1:europe-west1:main", secret = "postgres://shop@/shop" }
  }

  expect_failures = [var.postgres]
}

run "library_a_full_version" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name     = "shop"
    queues   = { count = 0 }
    postgres = { connection_name = "my-project-1:europe-west1:main", secret = "database-url", secret_version = "projects/p/secrets/s/versions/1" }
  }

  expect_failures = [var.postgres]
}

run "library_the_public_schema" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name     = "shop"
    queues   = { count = 0 }
    postgres = { connection_name = "my-project-1:europe-west1:main", secret = "database-url", schema = "public" }
  }

  expect_failures = [var.postgres]
}

run "library_two_databases" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name      = "shop"
    queues    = { count = 0 }
    postgres  = { connection_name = "my-project-1:europe-west1:main", secret = "database-url" }
    firestore = { name = "shop" }
  }

  expect_failures = [terraform_data.rules]
}

run "library_release_on_firestore" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name     = "shop"
    postgres = { connection_name = "my-project-1:europe-west1:main", secret = "database-url" }
    release  = { kind = "app_engine", queues = [], url = null, caller = null, service = "default", account = "ptk-release@my-project-1.iam.gserviceaccount.com", collection_prefix = "", database = "pubsub-toolkit" }
  }

  expect_failures = [terraform_data.rules]
}

run "library_release_on_postgres" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name    = "shop"
    release = { kind = "app_engine", queues = [], url = null, caller = null, service = "default", account = "ptk-release@my-project-1.iam.gserviceaccount.com", collection_prefix = "", database = null, postgres = { connection_name = "my-project-1:europe-west1:main", schema = "pubsub_toolkit" } }
  }

  expect_failures = [terraform_data.rules]
}

run "library_release_in_another_schema" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name     = "shop"
    postgres = { connection_name = "my-project-1:europe-west1:main", secret = "database-url", schema = "shop" }
    release  = { kind = "app_engine", queues = [], url = null, caller = null, service = "default", account = "ptk-release@my-project-1.iam.gserviceaccount.com", collection_prefix = "", database = null, postgres = { connection_name = "my-project-1:europe-west1:main", schema = "pubsub_toolkit" } }
  }

  expect_failures = [terraform_data.rules]
}

run "library_environment" {
  command = plan

  module {
    source = "./modules/library"
  }

  variables {
    name     = "shop"
    queues   = { count = 0 }
    postgres = { connection_name = "my-project-1:europe-west1:main", secret = "database-url" }
  }

  assert {
    condition     = output.environment.STORE == "postgres" && output.environment.DATABASE_SCHEMA == "pubsub_toolkit" && !contains(keys(output.environment), "FIRESTORE_DATABASE")
    error_message = "The environment must name Postgres only."
  }

  assert {
    condition     = output.postgres.secret == "projects/my-project-1/secrets/database-url" && output.shared_firestore == null && length(google_project_iam_member.datastore_user) == 0
    error_message = "The service gets the secret, and nothing of Firestore."
  }
}
