# The release as a function, without App Engine.
module "toolkit" {
  source = "../.."

  project_id = var.project_id
  region     = var.region
  features   = { dedup = false, delay = true }
  delay      = { release = "function" }
  firestore  = { delete_on_destroy = true }
}

# A worker that takes no requests. It pulls, and that release publishes what it delays.
module "worker" {
  source = "../../modules/library"

  project_id = var.project_id
  region     = var.region
  name       = "worker"
  topics     = { jobs = {} }
  firestore  = { create = false, indexes = false }
  release    = module.toolkit.release

  subscriptions = {
    jobs = { topic = "jobs", filter = "NOT attributes:skip", max_delivery_attempts = 100 }
  }
}
