# ptk-verify-delayed -> delay function -> Cloud Tasks -> App Engine -> ptk-verify-messages -> route -> ptk-verify-sink
module "toolkit" {
  source = "../../../terraform"

  project_id  = var.project_id
  region      = var.region
  name_prefix = "ptk-verify"

  features   = { delay = true }
  topics     = { final = "ptk-verify-messages" }
  firestore  = { name = "ptk-verify", delete_on_destroy = true }
  queues     = { generation = var.run }
  app_engine = var.app_engine

  routes = {
    sink = {
      topic           = "ptk-verify-messages"
      url             = google_cloud_run_v2_service.sink.uri
      service         = "ptk-verify-sink"
      timeout_seconds = var.timeout_seconds
    }
  }
}

# The program is an argument of the public Node.js image, so the sink needs no build.
resource "google_cloud_run_v2_service" "sink" {
  project             = var.project_id
  location            = var.region
  name                = "ptk-verify-sink"
  deletion_protection = false

  template {
    service_account = google_service_account.sink.email

    containers {
      image   = "docker.io/library/node:26-slim"
      command = ["node"]
      args    = ["--input-type=module", "--eval", file("${path.module}/sink.mjs")]
    }
  }

  # Cloud Run fills in this block, and some versions of the provider then plan to remove it.
  lifecycle {
    ignore_changes = [scaling]
  }

  depends_on = [google_project_service.sink]
}

resource "google_service_account" "sink" {
  project      = var.project_id
  account_id   = "ptk-verify-sink"
  display_name = "Pub/Sub toolkit: runs the sink of verify:cloud"

  depends_on = [google_project_service.sink]
}

# The module waits for the sink's URL, so it cannot enable these APIs in time.
resource "google_project_service" "sink" {
  for_each = toset(["iam.googleapis.com", "run.googleapis.com"])

  project            = var.project_id
  service            = each.value
  disable_on_destroy = false
}
