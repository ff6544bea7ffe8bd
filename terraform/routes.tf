# A route is the function `route-NAME`, with the same resources as the other functions. Its `url` may be unknown until the apply,
# so no `for_each` or `count` may depend on a URL.

locals {
  routes     = { for name, route in var.routes : "route-${name}" => route }
  has_routes = length(local.routes) > 0

  route_topics  = { for name, route in local.routes : name => startswith(route.topic, "projects/") ? route.topic : "projects/${var.project_id}/topics/${route.topic}" }
  creates_topic = { for name, route in local.routes : name => coalesce(route.create_topic, !startswith(route.topic, "projects/")) }

  created_route_topics = toset([for name, route in local.routes : route.topic if local.creates_topic[name]])

  # An instance opens up to 6 connections, so several routes fit into 100.
  postgres_instances = 2

  # Instances do not coordinate, so each instance gets a share of the route's limits. A single instance can use the whole rate.
  route_instances = {
    for name, route in local.routes : name => (
      route.concurrency != null ? min(ceil(route.concurrency / var.functions.concurrency), var.functions.max_instances) :
      route.rate_per_second != null ? 1 :
      local.uses_postgres ? min(var.functions.max_instances, local.postgres_instances) : var.functions.max_instances
    )
  }

  # A request may start a sink call for 30 seconds, and has 10 seconds to store the result. The longest request, 340 seconds,
  # also ends before the 10 minutes that Cloud Tasks waits.
  request_margin_seconds = 40

  route_functions = {
    for name, route in local.routes : name => {
      entry_point = "route"
      topic       = local.route_topics[name]
      filter      = route.filter
      ordering    = true
      # A dead-letter policy would take a message while the route is unreachable, and later messages of its key would overtake it.
      max_delivery_attempts = 0
      retention_seconds     = coalesce(var.subscription.retention_seconds, 2678400)
      ack_deadline_seconds  = route.timeout_seconds + local.request_margin_seconds
      timeout_seconds       = route.timeout_seconds + local.request_margin_seconds
      # The lowest rate of an instance is 0.01.
      max_instances = route.rate_per_second == null ? local.route_instances[name] : min(local.route_instances[name], max(1, floor(route.rate_per_second * 100)))
    }
  }

  route_environment = {
    for name, route in local.routes : name => merge(
      local.state_environment,
      local.retry_environment[name],
      local.consumer_environment[name],
      {
        CONSUMER        = "${var.name_prefix}-${name}"
        SINK            = route.url
        SINK_TIMEOUT_MS = tostring(route.timeout_seconds * 1000)
      },
      route.concurrency == null ? {} : { SINK_CONCURRENCY = tostring(min(var.functions.concurrency, floor(route.concurrency / local.route_functions[name].max_instances))) },
      route.rate_per_second == null ? {} : { SINK_RATE_PER_SECOND = format("%.6g", route.rate_per_second / local.route_functions[name].max_instances) },
    )
  }
}
