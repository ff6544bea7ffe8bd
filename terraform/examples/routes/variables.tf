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
  description = "Container image of the service. The default is Google's placeholder, which acknowledges every message: publish nothing until it is replaced."
  type        = string
  default     = "us-docker.pkg.dev/cloudrun/container/hello"
}
