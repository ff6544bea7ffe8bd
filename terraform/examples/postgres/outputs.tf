output "topics" {
  description = "Topics of the functions."
  value       = module.toolkit.topics
}

output "environment" {
  description = "Variables of the service, without DATABASE_URL."
  value       = module.shop.environment
}
