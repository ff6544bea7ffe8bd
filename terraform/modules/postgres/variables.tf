variable "project_id" {
  description = "Project of a secret that has a short name."
  type        = string
}

variable "name" {
  description = "Name of the deployment, for the title of the condition."
  type        = string
}

variable "connection_name" {
  description = "Connection name of the Cloud SQL instance."
  type        = string
}

variable "secret" {
  description = "Short or full name of the secret."
  type        = string
}

variable "members" {
  description = "IAM members that connect, by label."
  type        = map(string)
}
