variable "project_id" {
  description = "Existing project, with billing."
  type        = string
}

variable "region" {
  description = "Region for all regional resources."
  type        = string
  default     = "europe-west1"
}

variable "image" {
  description = "Container image of the shop. The default is Google's placeholder, which acknowledges every push: publish nothing until it is replaced."
  type        = string
  default     = "us-docker.pkg.dev/cloudrun/container/hello"
}

variable "connection_name" {
  description = "Connection name of the Cloud SQL instance: PROJECT:REGION:INSTANCE."
  type        = string
}

variable "secret" {
  description = "Secret Manager secret that holds the URL of the database."
  type        = string
}
