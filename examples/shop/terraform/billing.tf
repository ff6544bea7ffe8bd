# Pulls orders and publishes payments. It takes no requests, so run it wherever it always has CPU.
module "billing" {
  source = "../../../terraform/modules/library"

  project_id = var.project_id
  region     = var.region
  name       = "billing"
  topics     = { payments = {} }
  queues     = { count = 0 }
  alerts     = var.alerts
  postgres   = merge(var.billing_postgres, { schema = "ptk_billing" })

  subscriptions = {
    billing = {
      topic                 = module.orders.topics["orders"]
      ack_deadline_seconds  = 10   # The messages of a crashed worker return soon.
      retain_acked_messages = true # They can be replayed after the database is restored.
    }
  }
}
