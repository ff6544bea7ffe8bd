output "environments" {
  description = "Environment variables of each service."
  value       = { shop = module.shop.environment, billing = module.billing.environment }
}

output "service_accounts" {
  description = "The account that each service runs as."
  value       = { shop = module.shop.service_account, billing = module.billing.service_account }
}

output "environment" {
  description = "Environment variables of the shop, for `doctor --terraform`."
  value       = module.shop.environment
}

output "subscriptions" {
  description = "Subscriptions of the shop, for `doctor --terraform`."
  value       = module.shop.subscriptions
}
