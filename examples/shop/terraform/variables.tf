variable "project_id" {
  description = "Existing project, with billing."
  type        = string
}

variable "region" {
  description = "Region for all regional resources."
  type        = string
  default     = "europe-west1"
}

variable "orders_image" {
  description = "Container image that runs orders.mjs."
  type        = string
}

variable "shipping_image" {
  description = "Container image that runs shipping.mjs."
  type        = string
}

variable "orders_postgres" {
  description = "The existing database of orders: its Cloud SQL instance as PROJECT:REGION:INSTANCE, and the secret with its URL."
  type        = object({ connection_name = string, secret = string })
}

variable "billing_postgres" {
  description = "The existing database of billing, in the same form."
  type        = object({ connection_name = string, secret = string })
}

variable "alerts" {
  description = "Creates the alert policies of all three services. Set it once they export their gauges."
  type        = object({ notification_channels = list(string) })
  default     = null
}
