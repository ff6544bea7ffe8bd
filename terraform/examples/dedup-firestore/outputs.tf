output "publish_to" {
  description = "Topic to publish to."
  value       = module.toolkit.topics.final
}

output "subscribe_to" {
  description = "Topic that receives the deduplicated messages."
  value       = module.toolkit.topics.dedup_out
}

output "dead_letters" {
  description = "Dead-letter subscription."
  value       = module.toolkit.dead_letter_subscriptions.dedup
}

output "environment" {
  description = "Environment variables of each function, for `doctor --terraform`."
  value       = module.toolkit.environment
}
