# Access to an existing Cloud SQL instance, and to the secret that holds its URL. Nothing here reads the secret, so its value stays out of the state.

locals {
  # A project of a domain is DOMAIN:PROJECT.
  instance = regex("^(?P<project>.+):[^:]+:(?P<name>[^:]+)$", var.connection_name)
  secret   = startswith(var.secret, "projects/") ? var.secret : "projects/${var.project_id}/secrets/${var.secret}"
}

# Cloud SQL has no policy on an instance, so a condition names it.
resource "google_project_iam_member" "client" {
  for_each = var.members

  project = local.instance.project
  role    = "roles/cloudsql.client"
  member  = each.value

  condition {
    title      = "only-the-database-of-${var.name}"
    expression = "resource.name == \"projects/${local.instance.project}/instances/${local.instance.name}\""
  }
}

resource "google_secret_manager_secret_iam_member" "reader" {
  for_each = var.members

  project   = split("/", local.secret)[1]
  secret_id = local.secret
  role      = "roles/secretmanager.secretAccessor"
  member    = each.value
}
