# Takes orders on Cloud Run. A schedule publishes what a crashed instance left in the outbox.
module "orders" {
  source = "../../../terraform/modules/library"

  project_id = var.project_id
  region     = var.region
  name       = "orders"
  topics     = { orders = {} }
  queues     = { count = 0 }
  alerts     = var.alerts

  # Alerts tell Postgres databases apart by their schema, so each service has its own name for it.
  postgres = merge(var.orders_postgres, { schema = "ptk_orders" })

  endpoint             = { cloud_run = "orders" }
  cloud_run_depends_on = [google_cloud_run_v2_service.orders.id]
}

resource "google_cloud_run_v2_service" "orders" {
  project             = var.project_id
  location            = var.region
  name                = "orders"
  deletion_protection = false

  template {
    service_account = module.orders.service_account

    volumes {
      name = "cloudsql"
      cloud_sql_instance {
        instances = [module.orders.postgres.connection_name]
      }
    }

    containers {
      image = var.orders_image

      volume_mounts {
        name       = "cloudsql"
        mount_path = "/cloudsql"
      }

      env {
        name = "DATABASE_URL"
        value_source {
          secret_key_ref {
            secret  = module.orders.postgres.secret
            version = module.orders.postgres.secret_version
          }
        }
      }

      dynamic "env" {
        for_each = module.orders.environment
        content {
          name  = env.key
          value = env.value
        }
      }
    }
  }
}
