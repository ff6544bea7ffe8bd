# A shop with deduplicated orders, ordered steps, delayed reminders and alerts.
module "toolkit" {
  source = "../.."

  project_id  = var.project_id
  region      = var.region
  name_prefix = "shop"
  labels      = { team = "orders" }

  features = { dedup = true, fifo = true, delay = true }

  # Order steps use a separate topic; publishers assign sequence numbers through the outbox.
  topics = { fifo = google_pubsub_topic.steps.name }

  subscription = {
    ack_deadline_seconds    = 120
    minimum_backoff_seconds = 5
    maximum_backoff_seconds = 300
    max_delivery_attempts   = 20
  }
  functions = { timeout_seconds = 120, memory = "1G", max_instances = 50 }

  # Two queues dispatch 1,000 reminders a second, which take 20 instances; one may be moved to a topic of its own.
  queues = { count = 2 }
  delay  = { target_topics = [google_pubsub_topic.reminders.name] }

  settings = {
    dedup   = { DEDUP_KEY = "attribute:order-id" }
    fifo    = { FIFO_ON_POISON = "divert", FIFO_LANE_TOPIC = google_pubsub_topic.lane.name }
    release = { DELAY_MAX_ATTEMPTS = "50" }
  }

  # A destroy leaves this database with all that waits in it, unless `delete_on_destroy` is set.
  firestore  = { name = "shop-pubsub" }
  app_engine = { max_instances = 20 }

  notification_channels = google_monitoring_notification_channel.email[*].name
  alerts                = { oldest_unacked_seconds = 300, lateness_seconds = 30 }
}

# The module enables APIs for what it makes itself; what is made beside it waits for its own.
resource "google_project_service" "needed" {
  for_each = toset(["monitoring.googleapis.com", "pubsub.googleapis.com"])

  service            = each.key
  disable_on_destroy = false
}

resource "google_pubsub_topic" "steps" {
  name = "shop-steps"

  depends_on = [google_project_service.needed]
}

resource "google_pubsub_topic" "reminders" {
  name = "shop-reminders"

  depends_on = [google_project_service.needed]
}

resource "google_pubsub_topic" "lane" {
  name = "shop-lane"

  depends_on = [google_project_service.needed]
}

resource "google_monitoring_notification_channel" "email" {
  count = var.alert_email == null ? 0 : 1

  display_name = "Orders on call"
  type         = "email"
  labels       = { email_address = var.alert_email }

  depends_on = [google_project_service.needed]
}
