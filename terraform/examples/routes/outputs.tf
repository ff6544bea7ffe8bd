output "publish_to" {
  description = "Topic of the route."
  value       = module.toolkit.topics["route-billing"]
}

output "environment" {
  description = "Environment variables of each function, for `doctor --terraform`."
  value       = module.toolkit.environment
}

output "subscriptions" {
  description = "Subscription of each function, for `doctor --terraform`."
  value       = module.toolkit.subscriptions
}
