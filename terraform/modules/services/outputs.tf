output "accounts_project" {
  description = "The project, known once its service accounts can be listed."
  value       = try(split("/", google_project_service.this["iam.googleapis.com"].id)[0], var.project_id)
}

# Not read from the resource: a member that is unknown in a plan would replace the grants of an existing deployment.
output "pubsub_agent" {
  description = "IAM member of the Pub/Sub service agent. Resources that use it wait until the agent exists."
  value       = "serviceAccount:service-${var.project_number}@gcp-sa-pubsub.iam.gserviceaccount.com"

  depends_on = [google_workload_identity_service_agent.pubsub]
}
