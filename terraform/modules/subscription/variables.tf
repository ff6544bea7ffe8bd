variable "project_id" {
  description = "Project of the subscription and of its dead letters."
  type        = string
}

variable "name" {
  description = "Name of the subscription. Its dead-letter topic and subscription add the suffix -dead-letter."
  type        = string
}

variable "topic_id" {
  description = "Full id of the topic."
  type        = string
}

variable "pubsub_agent" {
  description = "IAM member of the project's Pub/Sub service agent."
  type        = string
}

variable "push" {
  description = "Push endpoint, service account and token audience (the endpoint by default). Null creates a pull subscription."
  type = object({
    endpoint = string
    account  = string
    audience = optional(string)
  })
  default = null
}

variable "filter" {
  description = "Which messages of the topic it receives, or null for all."
  type        = string
  default     = null
}

variable "ordering" {
  description = "Whether a new subscription orders messages by ordering key. An existing subscription keeps its setting."
  type        = bool
  default     = false
}

variable "replace" {
  description = "Whether this apply replaces the subscription, and deletes its backlog."
  type        = bool
  default     = false
}

variable "exactly_once" {
  description = "Whether Pub/Sub's exactly-once delivery is enabled. Only for a pull subscription."
  type        = bool
  default     = false
}

variable "own_dead_letters" {
  description = "Whether to create a dead-letter topic and subscription for this subscription alone."
  type        = bool
  default     = true
}

variable "dead_letter_topic_id" {
  description = "Topic of the dead-letter policy if own_dead_letters is false. The caller lets Pub/Sub publish to it."
  type        = string
  default     = null
}

variable "subscribers" {
  description = "IAM members, by label, that pull from the subscription."
  type        = map(string)
  default     = {}
}

variable "ack_deadline_seconds" {
  description = "Time before an unacked message is redelivered."
  type        = number
}

variable "retention_seconds" {
  description = "How long unacked messages are retained."
  type        = number
}

variable "retain_acked_messages" {
  description = "Whether acked messages are retained for as long, so that a replay or a seek can deliver them again."
  type        = bool
  default     = false
}

variable "minimum_backoff_seconds" {
  description = "Minimum back-off after a nack."
  type        = number
}

variable "maximum_backoff_seconds" {
  description = "Maximum back-off after a nack."
  type        = number
}

variable "max_delivery_attempts" {
  description = "Delivery attempts before Pub/Sub forwards a message to the dead-letter topic. With 0, only the deployables publish dead letters."
  type        = number
}

variable "dead_letter_publishers" {
  description = "IAM members that may publish dead letters, by label."
  type        = map(string)
  default     = {}
}

variable "dead_letter_subscribers" {
  description = "IAM members that may pull and ack its own dead letters, by label."
  type        = map(string)
  default     = {}
}

variable "viewers" {
  description = "IAM members, by label, that read the settings of the subscription."
  type        = map(string)
  default     = {}
}

variable "dead_letter_retention_seconds" {
  description = "How long its own dead letters are kept."
  type        = number
  default     = 2678400
}

variable "labels" {
  description = "Labels."
  type        = map(string)
  default     = {}
}
