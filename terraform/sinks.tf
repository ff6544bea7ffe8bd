# Sinks: the token audience and the grant for a private Cloud Run service, their timeouts, and pairs of functions with the same sink.

locals {
  sink_urls = merge(
    { for name, sink in var.sinks : name => sink if local.enabled[name] && can(regex("^https://", sink)) },
    { for name, route in local.routes : name => route.url },
  )
  sink_hosts = { for name, url in local.sink_urls : name => lower(regex("^https://([^/:?#]*)", url)[0]) }
  tokens_without_sink = concat(
    [for name in keys(var.sink_services) : "sink_services.${name}" if startswith(name, "route-") || !contains(keys(local.sink_hosts), name)],
    [for name in ["dedup", "fifo"] : "settings.${name}.SINK_AUDIENCE" if contains(keys(var.settings[name]), "SINK_AUDIENCE") && !contains(keys(local.sink_hosts), name)],
  )

  sink_services = {
    for name, service in merge(var.sink_services, { for name, route in local.routes : name => route.service if route.service != null }) : name => {
      project  = try(split("/", service)[1], var.project_id)
      location = try(split("/", service)[3], var.region)
      name     = try(split("/", service)[5], service)
    } if contains(keys(local.sink_hosts), name)
  }

  # Cloud Run accepts only the service's own URL as audience: neither a custom domain nor the URL of a traffic tag.
  sink_audiences = {
    for name, service in local.sink_services : name => (
      endswith(local.sink_hosts[name], ".run.app") ?
      "https://${replace(local.sink_hosts[name], "/^.*---/", "")}" :
      "https://${service.name}-${try(data.google_project.sink[name].number, data.google_project.this.number)}.${service.location}.run.app"
    )
  }
}

# A route's host may be unknown, so the project of its service is read even if the host turns out to be on run.app.
data "google_project" "sink" {
  for_each = {
    for name, service in local.sink_services : name => service
    if(startswith(name, "route-") ? service.project != var.project_id : !endswith(local.sink_hosts[name], ".run.app"))
  }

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

locals {
  all_sinks = merge({ for name, sink in local.sinks : name => sink if local.enabled[name] }, local.sink_urls)

  # Pairs of functions that get the same messages. Different filters or services rule a pair out before its URLs are known.
  overlapping = flatten([
    for index, first in keys(local.all_sinks) : [
      for second in slice(keys(local.all_sinks), index + 1, length(local.all_sinks)) : { first = first, second = second }
      if alltrue([
        local.deployed[first].topic == local.deployed[second].topic,
        length(distinct(compact([local.deployed[first].filter, local.deployed[second].filter]))) < 2,
        length(distinct([for name, service in local.sink_services : service if contains([first, second], name)])) < 2,
      ])
    ]
  ])
  double_deliveries = [
    for pair in local.overlapping : "${pair.first} and ${pair.second} both deliver ${local.deployed[pair.first].topic} to the same sink"
    if trimsuffix(local.all_sinks[pair.first], "/") == trimsuffix(local.all_sinks[pair.second], "/")
  ]

  # Only an HTTPS sink has a default timeout.
  sink_timeouts_ms = {
    for name in keys(local.enabled) : name => try(
      tonumber(var.settings[name].SINK_TIMEOUT_MS),
      contains(keys(local.sink_urls), name) ? min(60000, try(tonumber(var.settings[name].DEDUP_MAX_RUN_MS), 60000)) : 0,
    )
  }
  request_seconds = { for name, ms in local.sink_timeouts_ms : name => min(600, max(60, ceil(ms / 1000) + local.request_margin_seconds)) }

  late_timeouts = [
    for name, ms in local.sink_timeouts_ms : "The sink of ${name} may take ${ms} ms, and its request ends after ${local.deployed[name].timeout_seconds} s"
    if ms >= try(local.deployed[name].timeout_seconds * 1000, ms + 1)
  ]
}
