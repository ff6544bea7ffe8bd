output "topics" {
  description = "Input and output topics."
  value       = module.toolkit.topics
}

output "dead_letter_subscriptions" {
  description = "Dead-letter subscriptions."
  value       = module.toolkit.dead_letter_subscriptions
}

output "service_accounts" {
  description = "Service accounts of the deployables."
  value       = module.toolkit.service_accounts
}

output "dashboard" {
  description = "Id of the dashboard."
  value       = module.toolkit.dashboard
}

output "environment" {
  description = "Environment variables of each function, for `doctor --terraform`."
  value       = module.toolkit.environment
}
