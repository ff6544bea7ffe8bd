output "publish_to" {
  description = "Topic at the start of the chain."
  value       = module.toolkit.topics.delayed
}

output "subscribe_to" {
  description = "Topic at the end of the chain, or null if the sink is a URL."
  value       = lookup(module.toolkit.topics, "fifo_out", null)
}

output "environment" {
  description = "Environment variables for the publisher, which must use the database of the fifo function."
  value       = { for name, value in module.toolkit.environment.fifo : name => value if contains(["GOOGLE_CLOUD_PROJECT", "FIRESTORE_DATABASE"], name) }
}
