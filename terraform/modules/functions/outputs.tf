output "id" {
  description = "Full name of the function; known in a plan unless the function is yet to be made."
  value       = google_cloudfunctions2_function.this.id
}

output "name" {
  description = "Name of the function, and of its Cloud Run service."
  value       = google_cloudfunctions2_function.this.name
}

output "push" {
  description = "URI of the function and its invoker account. Depends on the invoker grant."
  value = {
    endpoint = google_cloudfunctions2_function.this.service_config[0].uri
    account  = google_service_account.invoker.email
  }

  # Else the first pushes would be refused, and each is a delivery attempt.
  depends_on = [google_cloud_run_v2_service_iam_member.invoker]
}

output "invoker" {
  description = "Email of the account that may call the function. With a literal module key, a reference does not wait for the function, whose own environment may name the account. With a computed key, it waits for the whole module."
  value       = google_service_account.invoker.email
}
