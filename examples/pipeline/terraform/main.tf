# ptk-delayed -> delay -> Cloud Tasks -> App Engine -> ptk-final -> dedup -> ptk-dedup-out -> fifo -> sink
module "toolkit" {
  source = "../../../terraform"

  project_id = var.project_id
  region     = var.region

  features      = { delay = true, dedup = true, fifo = true }
  dedup_backend = var.dedup

  # This input makes the chain. Without it, dedup and fifo would both read ptk-final.
  topics = { fifo = "ptk-dedup-out" }
  sinks  = { fifo = var.sink }

  firestore = { delete_on_destroy = true }

  app_engine = {
    create   = var.create_app_engine
    location = var.app_engine_location
  }
}
