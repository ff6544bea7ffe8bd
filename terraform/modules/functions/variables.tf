variable "project_id" {
  description = "Project."
  type        = string
}

variable "region" {
  description = "Region of the function and of its schedules."
  type        = string
}

variable "name" {
  description = "Name of the function, and prefix of its invoker account."
  type        = string

  validation {
    condition     = length(var.name) <= 22
    error_message = "A function name is limited to 22 characters, because the account NAME-invoker is limited to 30: with a release function, name_prefix must have 1-14 characters."
  }
}

variable "long_name" {
  description = "Replaces `name` for the function and its schedules, whose names may exceed 22 characters."
  type        = string
  default     = null
}

variable "entry_point" {
  description = "Which function of the archive this is: dedup, delay, fifo, route or release."
  type        = string
}

variable "runtime" {
  description = "Node.js runtime."
  type        = string
}

variable "source_code" {
  description = "Archive location, build account and image repository."
  type = object({
    bucket     = string
    object     = string
    builder_id = string
    repository = string
  })
}

variable "account_email" {
  description = "Service account that the function runs as."
  type        = string
}

variable "environment" {
  description = "Settings of the function."
  type        = map(string)
}

variable "secret_environment" {
  description = "Secrets to expose as environment variables."
  type        = map(object({ secret = string, version = string }))
  default     = {}
}

variable "secret_files" {
  description = "Secrets to mount as files, by path."
  type        = map(object({ secret = string, version = string }))
  default     = {}
}

variable "vpc_connector" {
  description = "Serverless VPC connector for private addresses, or null."
  type        = string
  default     = null
}

variable "timeout_seconds" {
  description = "How long one request may take."
  type        = number
}

variable "memory" {
  description = "Memory of an instance, such as 512M."
  type        = string
}

variable "cpu" {
  description = "Processors of an instance."
  type        = number
}

variable "concurrency" {
  description = "Maximum concurrent requests per instance."
  type        = number
}

variable "max_instances" {
  description = "Maximum number of instances."
  type        = number
}

variable "ingress" {
  description = "Ingress setting of the function."
  type        = string
}

variable "schedules" {
  description = "Paths that a schedule posts to every minute, by name."
  type        = map(string)
  default     = {}
}

variable "schedule_note" {
  description = "Text to append to the description of each schedule."
  type        = string
  default     = ""
}

variable "labels" {
  description = "Labels."
  type        = map(string)
  default     = {}
}
