locals {
  postgres = { connection_name = var.connection_name, secret = var.secret }
}

# Deduplication and delays as functions, with their state in the existing database.
module "toolkit" {
  source = "../.."

  project_id = var.project_id
  region     = var.region
  features   = { dedup = true, delay = true }
  delay      = { release = "function" }
  postgres   = local.postgres
}

# A service on Cloud Run that uses the same database and release.
module "shop" {
  source = "../../modules/library"

  project_id    = var.project_id
  region        = var.region
  name          = "shop"
  topics        = { orders = {} }
  subscriptions = { shipping = { topic = "orders", push_path = "/pubsub" } }
  postgres      = local.postgres
  release       = module.toolkit.release

  endpoint             = { cloud_run = "shop" }
  cloud_run_depends_on = [google_cloud_run_v2_service.shop.id]
}

resource "google_cloud_run_v2_service" "shop" {
  project             = var.project_id
  location            = var.region
  name                = "shop"
  deletion_protection = false

  template {
    service_account = module.shop.service_account

    volumes {
      name = "cloudsql"
      cloud_sql_instance {
        instances = [module.shop.postgres.connection_name]
      }
    }

    containers {
      image = var.image

      volume_mounts {
        name       = "cloudsql"
        mount_path = "/cloudsql"
      }

      env {
        name = "DATABASE_URL"
        value_source {
          secret_key_ref {
            secret  = module.shop.postgres.secret
            version = module.shop.postgres.secret_version
          }
        }
      }

      dynamic "env" {
        for_each = module.shop.environment
        content {
          name  = env.key
          value = env.value
        }
      }
    }
  }
}
