variable "project_id" {
  description = "Project."
  type        = string
}

variable "name_prefix" {
  description = "Prefix of display names."
  type        = string
}

variable "notification_channels" {
  description = "Full names of notification channels."
  type        = list(string)
  default     = []
}

variable "thresholds" {
  description = "Alert thresholds."
  type = object({
    oldest_unacked_seconds = number
    lateness_seconds       = number
    queue_depth            = number
    failed_requests        = number
    cache_memory_percent   = number
    still_queue_days       = optional(number, 3)
  })
}

variable "functions" {
  description = "Names of the functions, by feature."
  type        = map(string)
}

variable "subscriptions" {
  description = "Names of the push subscriptions, by feature."
  type        = map(string)
}

variable "dead_letter_subscriptions" {
  description = "Names of the subscriptions that keep dead letters, by feature."
  type        = map(string)
}

variable "commands_environment" {
  description = "Environment variables for the CLI commands in alert documentation, by feature."
  type        = map(map(string))
  default     = {}
}

variable "queues" {
  description = "Names of the queues of Cloud Tasks."
  type        = list(string)
  default     = []
}

variable "queue_ids" {
  description = "Full names of the same queues."
  type        = list(string)
  default     = []
}

variable "app_engine_service" {
  description = "Name of the App Engine release service, or null."
  type        = string
  default     = null
}

variable "release_function" {
  description = "The release function, or null."
  type        = object({ name = string })
  default     = null
}

variable "cache" {
  description = "The cache's engine (redis or valkey), its instance id in Cloud Monitoring and the variables that go with its URL, or null."
  type = object({
    engine    = string
    name      = string
    variables = optional(map(string), {})
  })
  default = null
}

variable "labels" {
  description = "Labels."
  type        = map(string)
  default     = {}
}
