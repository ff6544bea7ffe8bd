output "publish_to" {
  description = "Topic to publish to."
  value       = module.toolkit.topics.final
}

output "subscribe_to" {
  description = "Topic that receives the deduplicated messages."
  value       = module.toolkit.topics.dedup_out
}

output "cache_address" {
  description = "Host and port of the cache."
  value       = module.toolkit.cache_address
}

output "environment" {
  description = "Environment variables of each function, for `doctor --terraform`."
  value       = module.toolkit.environment
}
