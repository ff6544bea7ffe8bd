output "address" {
  description = "Host and port, as host:port."
  value       = local.address
}

output "monitored_name" {
  description = "Instance id in Cloud Monitoring: the full name for Redis, the short name for Valkey."
  value       = !var.create ? var.existing.monitored_name : local.is_redis ? google_redis_instance.this[0].id : google_memorystore_instance.this[0].instance_id
}

output "vpc_connector" {
  description = "Connector through which functions reach it."
  value       = var.vpc_connector == null ? google_vpc_access_connector.this[0].id : var.vpc_connector
}

output "secrets" {
  description = "Id and version of the secrets for the connection URL (`url`) and CA certificate (`ca`). A new version redeploys the function that reads it."
  value = {
    url = { secret = google_secret_manager_secret.this["url"].secret_id, version = google_secret_manager_secret_version.url.version }
    ca  = { secret = google_secret_manager_secret.this["ca"].secret_id, version = google_secret_manager_secret_version.ca.version }
  }
}
