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
      entry_point           = "route"
      topic                 = local.route_topics[name]
      filter                = route.filter
      max_delivery_attempts = 100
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
      local.consumer_environment,
      {
        CONSUMER        = "${var.name_prefix}-${name}"
        SINK            = route.url
        SINK_TIMEOUT_MS = tostring(route.timeout_seconds * 1000)
        DEDUP_LEASE_MS  = tostring(max(60000, local.route_functions[name].ack_deadline_seconds * 1000))
      },
      route.concurrency == null ? {} : { SINK_CONCURRENCY = tostring(min(var.functions.concurrency, floor(route.concurrency / local.route_functions[name].max_instances))) },
      route.rate_per_second == null ? {} : { SINK_RATE_PER_SECOND = format("%.6g", route.rate_per_second / local.route_functions[name].max_instances) },
    )
  }
}

check "untargeted_delays" {
  assert {
    condition     = !var.features.delay || local.enabled.dedup || var.features.dedup == false || var.topics.final != null || anytrue([for function in local.deployed : function.topic == local.topics.final])
    error_message = "The delay function publishes a message without ptk-target to ${var.name_prefix}-final, which no function reads, so the message would be lost. Set topics.final to the topic of a route. If you subscribe to ${var.name_prefix}-final yourself, set features.dedup = false to confirm that."
  }
}

check "relay_topics_unused" {
  assert {
    condition     = var.features.route_relay || var.features.fifo || length(var.fifo.relay_topics) == 0
    error_message = "fifo.relay_topics is set, but features.route_relay is false, so no function publishes the outbox. Remove one of the two."
  }
}
