# An existing Memorystore instance is only read. That happens here, because modules/cache waits for the APIs, and would put off the checks until the apply.

locals {
  reads_cache = local.uses_cache && !var.cache.create
  cache_id    = !local.reads_cache ? null : strcontains(var.cache.instance, "/") ? var.cache.instance : "projects/${var.project_id}/locations/${var.region}/instances/${var.cache.instance}"
  cache_path  = local.reads_cache ? regex("^projects/(?P<project>.+)/locations/(?P<region>.+)/instances/(?P<name>.+)$", local.cache_id) : null
}

data "google_redis_instance" "existing" {
  count = local.reads_cache && var.dedup_backend == "redis" ? 1 : 0

  project = local.cache_path.project
  region  = local.cache_path.region
  name    = local.cache_path.name
}

data "google_memorystore_instance" "existing" {
  count = local.reads_cache && var.dedup_backend == "valkey" ? 1 : 0

  project     = local.cache_path.project
  location    = local.cache_path.region
  instance_id = local.cache_path.name
}

locals {
  # At most one element. Both engines evict with volatile-lru unless a policy is set.
  existing_caches = concat(
    [for redis in data.google_redis_instance.existing : {
      monitored_name = local.cache_id
      endpoint       = { address = "${redis.host}:${redis.port}", network = redis.authorized_network }
      password       = redis.auth_string == null ? "" : redis.auth_string
      ca_pem         = join("\n", redis.server_ca_certs[*].cert)
      is_cluster     = false
      policy         = try(redis.redis_configs["maxmemory-policy"], "volatile-lru")
      update         = "gcloud redis instances update ${redis.name} --project=${redis.project} --region=${redis.region} --update-redis-config"
      unsupported    = can(regex("^REDIS_[0-5]_", redis.redis_version)) ? "runs ${redis.redis_version}, and the function needs Redis 6 or later. Upgrade it: gcloud redis instances upgrade ${redis.name} --project=${redis.project} --region=${redis.region} --redis-version=redis_7_2" : ""
    }],
    [for valkey in data.google_memorystore_instance.existing : {
      monitored_name = valkey.instance_id
      endpoint = try([
        for connection in flatten(valkey.endpoints[*].connections[*].psc_auto_connection) : { address = "${connection.ip_address}:${connection.port}", network = connection.network }
        if contains(["CONNECTION_TYPE_PRIMARY", "CONNECTION_TYPE_DISCOVERY"], connection.connection_type)
      ][0], { address = "", network = "" })
      password   = ""
      ca_pem     = join("\n", flatten(valkey.managed_server_ca[*].ca_certs[*].certificates))
      is_cluster = valkey.mode != "CLUSTER_DISABLED"
      policy     = try(valkey.engine_configs["maxmemory-policy"], "volatile-lru")
      update     = "gcloud memorystore instances update ${valkey.instance_id} --project=${valkey.project} --location=${valkey.location} --update-engine-configs"
      unsupported = (
        coalesce(valkey.authorization_mode, "AUTH_DISABLED") != "AUTH_DISABLED" ? "has the authorization mode ${valkey.authorization_mode}, and the function cannot log in to Valkey. Use an instance with AUTH_DISABLED." :
        valkey.transit_encryption_mode == "SERVER_AUTHENTICATION" && length(flatten(valkey.managed_server_ca[*].ca_certs)) == 0 ? "has no CA of its own, so the function cannot verify it. Use an instance with a per-instance CA." : ""
      )
    }],
  )

  cache_faults = flatten([for cache in local.existing_caches : formatlist("cache.instance ${local.cache_id} %s", compact([
    cache.unsupported,
    cache.policy == "noeviction" || var.cache.two_tier ? "" : "has the maxmemory-policy ${cache.policy}, so it evicts keys when it is full, and their duplicates would run again. Set cache.two_tier = true, or run: ${cache.update}=maxmemory-policy=noeviction",
    cache.endpoint.address != "" ? "" : "has no automatically created endpoint. Use an instance that has one.",
    var.cache.vpc_connector != null || can(regex("^$|projects/(${var.project_id}|${data.google_project.this.number})/", cache.endpoint.network)) ? "" : "is in the network ${cache.endpoint.network} of another project. Set cache.vpc_connector to a connector of that network.",
    local.cache_id != "projects/${var.project_id}/locations/${var.region}/instances/${var.name_prefix}-dedup" ? "" : "has the name of this module's own instance, which create = false would delete. Remove cache.create and cache.instance.",
  ]))])
}
