# Private Cloud Run services as sinks: the audience of the function's token, and its grant.

locals {
  sink_hosts = {
    for name, sink in var.sinks : name => lower(regex("^https://([^/:?#]*)", sink)[0])
    if contains(local.functions, name) && can(regex("^https://", sink))
  }
  tokens_without_sink = concat(
    [for name in keys(var.sink_services) : "sink_services.${name}" if !contains(keys(local.sink_hosts), name)],
    [for name in ["dedup", "fifo"] : "settings.${name}.SINK_AUDIENCE" if contains(keys(var.settings[name]), "SINK_AUDIENCE") && !contains(keys(local.sink_hosts), name)],
  )

  sink_services = {
    for name, service in var.sink_services : name => {
      project  = try(split("/", service)[1], var.project_id)
      location = try(split("/", service)[3], var.region)
      name     = try(split("/", service)[5], service)
    } if contains(keys(local.sink_hosts), name)
  }

  # Cloud Run accepts only the service's own URL as audience: neither a custom domain nor the URL of a traffic tag.
  sink_environment = {
    for name, service in local.sink_services : name => {
      SINK_AUDIENCE = (
        endswith(local.sink_hosts[name], ".run.app") ?
        "https://${replace(local.sink_hosts[name], "/^.*---/", "")}" :
        "https://${service.name}-${data.google_project.sink[name].number}.${service.location}.run.app"
      )
    }
  }
}

data "google_project" "sink" {
  for_each = { for name, service in local.sink_services : name => service if !endswith(local.sink_hosts[name], ".run.app") }

  project_id = each.value.project
}

resource "google_cloud_run_v2_service_iam_member" "sink" {
  for_each = local.sink_services

  project  = each.value.project
  location = each.value.location
  name     = each.value.name
  role     = "roles/run.invoker"
  member   = google_service_account.deployable[each.key].member
}
