# The private service `billing` gets the messages of the new topic `orders` once, in order and when they are due.
# The reference to its URL orders the apply, so the module needs no `depends_on`.
module "toolkit" {
  source = "../.."

  project_id = var.project_id
  region     = var.region
  firestore  = { delete_on_destroy = true }

  routes = { billing = { topic = "orders", url = google_cloud_run_v2_service.billing.uri, service = "billing" } }
}

resource "google_cloud_run_v2_service" "billing" {
  project             = var.project_id
  location            = var.region
  name                = "billing"
  deletion_protection = false

  template {
    containers {
      image = var.image
    }
  }

  depends_on = [google_project_service.run]
}

# The module waits for the service's URL, so it cannot enable this API in time.
resource "google_project_service" "run" {
  project            = var.project_id
  service            = "run.googleapis.com"
  disable_on_destroy = false
}
