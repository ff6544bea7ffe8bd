output "accounts_project" {
  description = "The project, known once its service accounts can be listed."
  value       = try(split("/", google_project_service.this["iam.googleapis.com"].id)[0], var.project_id)
}
