output "secret" {
  description = "Full name of the secret. Resources that use it wait for the grants."
  value       = local.secret

  depends_on = [google_project_iam_member.client, google_secret_manager_secret_iam_member.reader]
}
