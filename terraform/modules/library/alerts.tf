# The shipped Prometheus rules, limited to this service's database and subscriptions.

locals {
  has_alerts  = var.alerts != null
  alert_rules = { for rule in yamldecode(file("${path.module}/../../prometheus-rules.yml")).groups[0].rules : rule.alert => rule if local.has_alerts }

  # The attribute `database` of the gauges.
  database_label = local.uses_postgres ? "postgres:${var.postgres.schema}" : trimsuffix("${var.firestore.name}/${var.firestore.collection_prefix}", "/")
  # The empty name matches the gauges that belong to no subscription.
  subscription_pattern = join("|", concat([for name in keys(var.subscriptions) : replace(name, "/[.+]/", "[$0]")], [""]))
  gauge_matchers       = "database=\"${local.database_label}\",subscription=~\"${local.subscription_pattern}\""

  # A pause is reported after half of the shortest retention, if that comes first.
  default_paused_seconds = floor(min(43200, [for one in values(var.subscriptions) : one.retention_seconds / 2]...))
  alert_thresholds = !local.has_alerts ? {} : {
    PtkOldWait   = var.alerts.oldest_wait_seconds
    PtkOldOutbox = var.alerts.outbox_age_seconds
    PtkLongPause = coalesce(var.alerts.paused_seconds, local.default_paused_seconds)
  }
  alert_command_help = "Run `npx pubsub-toolkit` with the service's environment variables, which include GOOGLE_CLOUD_PROJECT='${var.project_id}'${local.uses_postgres ? " and DATABASE_URL" : ""}. The module's output `environment` lists the others."
  # A rule names each gauge with underscores and with dots.
  scoped_expressions = {
    for name, rule in local.alert_rules :
    name => replace(
      replace(rule.expr, "/ptk_\\w+/", "$0{${local.gauge_matchers}}"),
      "/__name__=\"[\\w.]+\"/", "$0,${local.gauge_matchers}",
    )
  }
  alert_queries = {
    for name, expression in local.scoped_expressions :
    name => replace(
      replace(expression, ":]", ":1m]"),
      "/\\d+$/", try(tostring(local.alert_thresholds[name]), "$0"),
    )
  }
}

resource "google_monitoring_alert_policy" "gauge" {
  for_each = local.alert_rules

  project               = var.project_id
  display_name          = "${var.name}: ${each.value.annotations.summary}"
  combiner              = "OR"
  severity              = upper(each.value.labels.severity)
  notification_channels = var.alerts.notification_channels
  user_labels           = var.labels

  conditions {
    display_name = each.key

    condition_prometheus_query_language {
      query               = local.alert_queries[each.key]
      duration            = "${60 * tonumber(trimsuffix(try(each.value["for"], "0m"), "m"))}s"
      evaluation_interval = "60s"
      # The gauges do not exist before the service has reported them.
      disable_metric_validation = true
    }
  }

  documentation {
    content   = "${each.value.annotations.description}\n\n${local.alert_command_help}"
    mime_type = "text/markdown"
  }

  lifecycle {
    precondition {
      condition     = each.key != "PtkLongPause" || alltrue([for one in values(var.subscriptions) : local.alert_thresholds.PtkLongPause < one.retention_seconds])
      error_message = "alerts.paused_seconds must be less than the retention_seconds of every subscription, or its backlog is deleted before the alert fires."
    }
  }

  depends_on = [module.services]
}
