output "id" {
  description = "Full id of the subscription."
  value       = google_pubsub_subscription.this.id
}

output "name" {
  description = "Name of the subscription."
  value       = google_pubsub_subscription.this.name
}

output "ordering" {
  description = "Whether the subscription has message ordering, which can differ from the input."
  value       = google_pubsub_subscription.this.enable_message_ordering == true
}

output "dead_letter_topic" {
  description = "Full id, name and project of its own dead-letter topic, or null."
  value       = one(module.dead_letter[*].topic)
}

output "dead_letter_subscription" {
  description = "Full id and name of the subscription that keeps its own dead letters, or null."
  value       = one([for kept in google_pubsub_subscription.dead_letter : { id = kept.id, name = kept.name }])
}
