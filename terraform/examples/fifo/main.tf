# The messages of each stream are deduplicated and handled in sequence.
module "toolkit" {
  source = "../.."

  project_id = var.project_id
  region     = var.region

  features  = { dedup = false, fifo = true }
  firestore = { delete_on_destroy = true }

  # The function runs a module of yours, or passes each message on to a topic.
  sinks = { fifo = var.sink }
}
