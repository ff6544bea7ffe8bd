variable "project_id" {
  description = "Existing project, with billing."
  type        = string
}

variable "region" {
  description = "Region for all regional resources."
  type        = string
  default     = "europe-west1"
}

variable "create_app_engine" {
  description = "Whether the project has no App Engine application yet."
  type        = bool
  default     = true
}

variable "app_engine_location" {
  description = "Permanent location of the App Engine application. Defaults to the region."
  type        = string
  default     = null
}

variable "dedup" {
  description = "Store for the keys of the dedup function: firestore or redis."
  type        = string
  default     = "firestore"
}

variable "sink" {
  description = "topic:NAME or https://…; null creates the topic ptk-fifo-out."
  type        = string
  default     = null
}
