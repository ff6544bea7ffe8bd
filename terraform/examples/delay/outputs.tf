output "publish_to" {
  description = "Topic for messages that are due later."
  value       = module.toolkit.topics.delayed
}

output "subscribe_to" {
  description = "Topic that receives messages when they are due."
  value       = module.toolkit.topics.final
}

output "task_queues" {
  description = "Queues that hold delayed messages."
  value       = module.toolkit.task_queues
}

output "environment" {
  description = "Environment variables of each function, for `doctor --terraform`."
  value       = module.toolkit.environment
}
