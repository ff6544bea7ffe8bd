variable "project_id" {
  description = "Project."
  type        = string
}

variable "region" {
  description = "Region of the queues; where tasks call App Engine, that of its application."
  type        = string
}

variable "name" {
  description = "Prefix of the names of the queues."
  type        = string
}

variable "queues" {
  description = "Number of active (count) and draining queues, the generation in their names, and their rate limits."
  type = object({
    count                     = number
    draining                  = number
    generation                = number
    max_dispatches_per_second = number
    max_concurrent_dispatches = number
  })
}

variable "app_engine" {
  description = "The App Engine release service, or null. `create` creates the application in `location`. `max_requests` limits concurrent requests per instance."
  type = object({
    create         = bool
    location       = string
    service        = string
    instance_class = string
    max_instances  = number
    max_requests   = optional(number, 10)
    runtime        = string
    vpc_connector  = optional(string)
    bucket         = string
    object         = string

    grant_default_account = optional(bool, true)
  })
  default = null
}

variable "release" {
  description = "Service account of a deployed release, which creates tasks too; null where there is none."
  type = object({
    email  = string
    member = string
  })
  default = null
}

variable "token_account" {
  description = "Service account whose token the tasks carry; null where all of them call App Engine."
  type        = object({ email = string })
  default     = null
}

variable "enqueuer" {
  description = "IAM member of the function or service that creates the tasks."
  type        = string
}

variable "enqueuer_views" {
  description = "Whether the enqueuer may also read the queues and their tasks."
  type        = bool
  default     = false
}

variable "environment" {
  description = "Settings of the App Engine service; the names of the queues are added."
  type        = map(string)
  default     = {}
}
