# --- where ------------------------------------------------------------------

variable "project_id" {
  description = "Existing project, with billing, that receives every resource."
  type        = string

  validation {
    condition     = can(regex("^[a-z][a-z0-9-]{4,28}[a-z0-9]$", var.project_id))
    error_message = "project_id must have 6-30 lower-case letters, digits and hyphens, start with a letter and not end with a hyphen."
  }
}

variable "region" {
  description = "Region for all regional resources. Queues that call App Engine use the application's region."
  type        = string
  default     = "europe-west1"

  validation {
    condition     = can(regex("^[a-z]+-[a-z]+[0-9]+$", var.region))
    error_message = "region must be the name of a region, such as europe-west1 or us-central1, and not of a zone or a multi-region."
  }
}

variable "name_prefix" {
  description = "Prefix of all resource names. Resources cannot be renamed, so a new prefix means a new deployment."
  type        = string
  default     = "ptk"

  validation {
    condition     = can(regex("^[a-z]([a-z0-9-]{0,13}[a-z0-9])?$", var.name_prefix)) && !startswith(var.name_prefix, "goog")
    error_message = "name_prefix must have 1-15 lower-case letters, digits and hyphens, start with a letter (not with goog) and not end with a hyphen: service account names are limited to 30 characters."
  }
}

variable "labels" {
  description = "Labels for all resources that support them."
  type        = map(string)
  default     = {}

  validation {
    condition     = alltrue([for name, value in var.labels : can(regex("^[\\p{Ll}\\p{Lo}][\\p{Ll}\\p{Lo}\\p{N}_-]{0,62}$", name)) && can(regex("^[\\p{Ll}\\p{Lo}\\p{N}_-]{0,63}$", value))])
    error_message = "labels must have names of 1-63 and values of 0-63 lower-case letters, digits, underscores and hyphens; a name starts with a letter."
  }
}

variable "enable_apis" {
  description = "Whether to enable the APIs that the chosen features need. They stay enabled after a destroy."
  type        = bool
  default     = true
}

# --- what -------------------------------------------------------------------

variable "routes" {
  description = <<-EOT
    [Routes](#routes) by name. Each route delivers the messages of a topic to an HTTPS service once, in order and when they are due.

    - `topic`: A short name creates the topic, without `name_prefix`. A full name refers to an existing topic. Several routes can share a topic.
    - `url`: The sink. Unlike the other attributes, it may be unknown until the apply, as the `uri` of a new service is. Moving an existing route to such a URL [takes two applies](#values-that-the-plan-does-not-know).
    - `service`: The [private Cloud Run service](../docs/functions.md#private-sinks) behind the URL, by short or full name. The route gets `roles/run.invoker` and sends an OIDC token. Terraform must be allowed to read the service's project.
    - `create_topic`: Set to false if a topic with that short name exists.
    - `filter`: A Pub/Sub filter of up to 256 bytes.
    - `concurrency`: The most sink calls at once, from 1 to 10,000.
    - `rate_per_second`: The most sink calls per second, from 0.01 to 10,000.
    - `timeout_seconds`: How long a sink call may take, from 1 to 300. The function's timeout, the ack deadline and the deadline of scheduled calls are 40 seconds longer.
    - `settings`: Other [environment variables](../docs/reference/settings.md), such as `{ ERROR_DETAILS = "on" }`.
  EOT
  type = map(object({
    topic           = string
    url             = string
    service         = optional(string)
    create_topic    = optional(bool)
    filter          = optional(string)
    concurrency     = optional(number)
    rate_per_second = optional(number)
    timeout_seconds = optional(number, 30)
    settings        = optional(map(string), {})
  }))
  default  = {}
  nullable = false

  validation {
    condition     = alltrue([for name, route in var.routes : (can(regex("^[a-z]([a-z0-9-]{0,20}[a-z0-9])?$", name)) && !can(regex("-(invoker|dead-letter)$", name)))])
    error_message = "${join(", ", [for name, route in var.routes : "routes.${name}" if !(can(regex("^[a-z]([a-z0-9-]{0,20}[a-z0-9])?$", name)) && !can(regex("-(invoker|dead-letter)$", name)))])}: a name must have 1-22 lower-case letters, digits and hyphens, start with a letter, and not end with a hyphen, -invoker or -dead-letter."
  }

  validation {
    condition     = alltrue([for name, route in var.routes : (can(regex("^(projects/[^/]+/topics/)?[A-Za-z][A-Za-z0-9._~+%-]{2,254}$", route.topic)) && !can(regex("(^|/)goog[^/]*$", route.topic)))])
    error_message = "${join(", ", [for name, route in var.routes : "routes.${name}.topic is ${jsonencode(route.topic)}" if !(can(regex("^(projects/[^/]+/topics/)?[A-Za-z][A-Za-z0-9._~+%-]{2,254}$", route.topic)) && !can(regex("(^|/)goog[^/]*$", route.topic)))])}: a topic must be NAME or projects/PROJECT/topics/NAME. A name has 3-255 letters, digits and -._~+%, and starts with a letter (not with goog)."
  }

  validation {
    condition     = alltrue([for name, route in var.routes : (route.create_topic != true || !can(regex("/", route.topic)))])
    error_message = "${join(", ", [for name, route in var.routes : "routes.${name}.create_topic is true" if !(route.create_topic != true || !can(regex("/", route.topic)))])}: a full name refers to an existing topic. Use the short name, or omit create_topic."
  }

  validation {
    condition     = alltrue([for name, route in var.routes : alltrue([for other in var.routes : can(regex("/", route.topic)) || other.topic != route.topic || (other.create_topic == false) == (route.create_topic == false)])])
    error_message = "${join(", ", [for name, route in var.routes : "routes.${name}.create_topic" if !alltrue([for other in var.routes : can(regex("/", route.topic)) || other.topic != route.topic || (other.create_topic == false) == (route.create_topic == false)])])}: routes with the same topic must agree on whether the topic is created."
  }

  validation {
    condition     = alltrue([for name, route in var.routes : can(regex("^https://[A-Za-z0-9._-]+(:[0-9]{1,5})?([/?][^\\s#]*)?$", route.url))])
    error_message = "${join(", ", [for name, route in var.routes : "routes.${name}.url" if !can(regex("^https://[A-Za-z0-9._-]+(:[0-9]{1,5})?([/?][^\\s#]*)?$", route.url))])}: a URL must be https://HOST or https://HOST/PATH, without user, password, spaces or a fragment."
  }

  validation {
    condition     = alltrue([for name, route in var.routes : (route.service == null || can(regex("^(projects/[^/]+/locations/[^/]+/services/)?[a-z]([a-z0-9-]{0,61}[a-z0-9])?$", route.service)))])
    error_message = "${join(", ", [for name, route in var.routes : "routes.${name}.service is ${jsonencode(route.service)}" if !(route.service == null || can(regex("^(projects/[^/]+/locations/[^/]+/services/)?[a-z]([a-z0-9-]{0,61}[a-z0-9])?$", route.service)))])}: a service must be NAME, for a Cloud Run service in project_id and region, or projects/PROJECT/locations/REGION/services/NAME."
  }

  validation {
    condition     = alltrue([for name, route in var.routes : (route.filter == null ? true : trimspace(route.filter) != "" && length(replace(base64encode(route.filter), "=", "")) <= 342)])
    error_message = "${join(", ", [for name, route in var.routes : "routes.${name}.filter is ${jsonencode(route.filter)}" if !(route.filter == null ? true : trimspace(route.filter) != "" && length(replace(base64encode(route.filter), "=", "")) <= 342)])}: a filter must have 1-256 bytes. Omit it to receive every message."
  }

  validation {
    condition     = alltrue([for name, route in var.routes : (route.concurrency == null ? true : route.concurrency >= 1 && route.concurrency <= 10000 && floor(route.concurrency) == route.concurrency)])
    error_message = "${join(", ", [for name, route in var.routes : "routes.${name}.concurrency is ${jsonencode(route.concurrency)}" if !(route.concurrency == null ? true : route.concurrency >= 1 && route.concurrency <= 10000 && floor(route.concurrency) == route.concurrency)])}: the concurrency must be a whole number from 1 to 10000."
  }

  validation {
    condition     = alltrue([for name, route in var.routes : (route.rate_per_second == null ? true : route.rate_per_second >= 0.01 && route.rate_per_second <= 10000)])
    error_message = "${join(", ", [for name, route in var.routes : "routes.${name}.rate_per_second is ${jsonencode(route.rate_per_second)}" if !(route.rate_per_second == null ? true : route.rate_per_second >= 0.01 && route.rate_per_second <= 10000)])}: the rate must be from 0.01 to 10000."
  }

  validation {
    condition     = alltrue([for name, route in var.routes : contains(range(1, 301), route.timeout_seconds)])
    error_message = "${join(", ", [for name, route in var.routes : "routes.${name}.timeout_seconds is ${jsonencode(route.timeout_seconds)}" if !contains(range(1, 301), route.timeout_seconds)])}: the timeout must be a whole number from 1 to 300."
  }
}

variable "features" {
  description = <<-EOT
    Features to deploy.

    - `dedup`: The dedup function.
    - `delay`: The delay function, its queues and its release service.
    - `fifo`: The fifo function.
    - `observability`: Alerts and a dashboard.
    - `stored_retries`: Gives dedup and fifo a queue, so that they store failed messages instead of nacking them. It is on by default, except with `enable_apis = false` and no release service. A route always has a queue.
    - `keep_dedup`: Keeps the dedup function beside `routes`. Not needed if [another input configures the function](#add-a-route-to-a-deployment).
    - `route_relay`: Set to false for [routes without the relay](#routes-without-the-relay) and its publisher grants.
  EOT
  type = object({
    dedup          = optional(bool, true)
    delay          = optional(bool, false)
    fifo           = optional(bool, false)
    observability  = optional(bool, true)
    stored_retries = optional(bool)
    keep_dedup     = optional(bool, false)
    route_relay    = optional(bool, true)
  })
  default = {}
}

variable "topics" {
  description = <<-EOT
    Existing input topics, by short or full name.

    - `final`: The input of dedup and fifo. It is created if omitted.
    - `fifo`: A separate input for fifo. The default is `final`.
    - `delayed`: The input of delay. It is created if omitted.
  EOT
  type = object({
    final   = optional(string)
    fifo    = optional(string)
    delayed = optional(string)
  })
  default = {}

  validation {
    condition     = alltrue([for topic in values(var.topics) : topic == null || can(regex("^(projects/[^/]+/topics/)?[A-Za-z][A-Za-z0-9._~+%-]{2,254}$", topic))])
    error_message = "Each value in topics must be NAME or projects/PROJECT/topics/NAME."
  }
}

variable "sinks" {
  description = <<-EOT
    Where each function delivers messages: `topic:NAME` (short or full), `https://…`, or `module:./PATH` in the archive. Null creates an output topic; subscribe to it before you publish.

    - `dedup`: The sink of the dedup function.
    - `fifo`: The sink of the fifo function.
  EOT
  type = object({
    dedup = optional(string)
    fifo  = optional(string)
  })
  default = {}

  validation {
    condition = alltrue([
      for sink in values(var.sinks) :
      sink == null || can(regex("^(topic:(projects/[^/]+/topics/)?[A-Za-z][A-Za-z0-9._~+%-]{2,254}|https://[^@]+|module:\\./.+)$", sink))
    ])
    error_message = "Each value in sinks must be topic:NAME, topic:projects/PROJECT/topics/NAME, https://… without user and password, or module:./PATH."
  }
}

variable "sink_services" {
  description = "The existing Cloud Run service behind the `https://` sink of `dedup` or `fifo`, by short or full name: `{ dedup = \"orders\" }`. The function gets roles/run.invoker on it, and sends an OIDC token."
  type        = map(string)
  default     = {}

  validation {
    condition     = alltrue([for service in values(var.sink_services) : can(regex("^(projects/[^/]+/locations/[^/]+/services/)?[a-z]([a-z0-9-]{0,61}[a-z0-9])?$", service))])
    error_message = "Each value in sink_services must be NAME, for a service in project_id and region, or projects/PROJECT/locations/REGION/services/NAME."
  }
}

variable "subscription" {
  description = <<-EOT
    Settings of the functions' push subscriptions.

    - `ack_deadline_seconds`: For dedup, fifo and delay, from 10 to 600. By default it [follows from the sink's timeout](#timeouts).
    - `retention_seconds`: How long unacked messages are kept, from 10 minutes to 31 days. The default is 31 days for routes, and otherwise 7 days.
    - `retain_acked_messages`: Also keeps acked messages for `retention_seconds`, for a replay after a bad deployment, or a seek after the database is restored.
    - `minimum_backoff_seconds`: Pub/Sub's shortest wait before a redelivery.
    - `maximum_backoff_seconds`: Pub/Sub's longest wait before a redelivery, up to 600. Below 600, both values also replace the functions' own back-off of one second to one hour.
    - `max_delivery_attempts`: Pub/Sub dead-letters a message of dedup or delay after this many deliveries: by default 100 for dedup with a topic sink, and otherwise 10. Stored retries use no deliveries, and get 25 attempts, or this many if that is more. The fifo subscription uses `fifo.max_delivery_attempts`, and a route's subscription has no limit.
    - `dead_letter_retention_seconds`: How long the dead-letter subscriptions keep messages, from 10 minutes to 31 days.
  EOT
  type = object({
    ack_deadline_seconds          = optional(number)
    retention_seconds             = optional(number)
    retain_acked_messages         = optional(bool, false)
    minimum_backoff_seconds       = optional(number, 10)
    maximum_backoff_seconds       = optional(number, 600)
    max_delivery_attempts         = optional(number)
    dead_letter_retention_seconds = optional(number, 2678400)
  })
  default = {}

  validation {
    condition     = coalesce(var.subscription.ack_deadline_seconds, 60) >= 10 && coalesce(var.subscription.ack_deadline_seconds, 60) <= 600
    error_message = "subscription.ack_deadline_seconds must be between 10 and 600."
  }

  validation {
    condition = alltrue([
      for seconds in [var.subscription.retention_seconds, var.subscription.dead_letter_retention_seconds] : seconds >= 600 && seconds <= 2678400 if seconds != null
    ])
    error_message = "subscription.retention_seconds and dead_letter_retention_seconds must be between 600 (10 minutes) and 2678400 (31 days)."
  }

  validation {
    condition     = var.subscription.minimum_backoff_seconds >= 0 && var.subscription.maximum_backoff_seconds <= 600 && var.subscription.minimum_backoff_seconds <= var.subscription.maximum_backoff_seconds
    error_message = "subscription.minimum_backoff_seconds and maximum_backoff_seconds must be between 0 and 600, the first not above the second."
  }

  validation {
    condition     = coalesce(var.subscription.max_delivery_attempts, 10) >= 5 && coalesce(var.subscription.max_delivery_attempts, 10) <= 100
    error_message = "subscription.max_delivery_attempts must be between 5 and 100."
  }

  validation {
    condition     = alltrue([for name, number in var.subscription : floor(number) == number if name != "retain_acked_messages" && number != null])
    error_message = "Each value in subscription must be a whole number."
  }
}

# --- dedup ------------------------------------------------------------------

variable "dedup_backend" {
  description = "Store for deduplication keys: `firestore` (the database, which is Postgres if `postgres` is set), `redis` or `valkey`. The last two use the Memorystore instance of `cache`."
  type        = string
  default     = "firestore"

  validation {
    condition     = contains(["firestore", "redis", "valkey"], var.dedup_backend)
    error_message = "dedup_backend must be firestore, redis or valkey. For keys in Postgres, omit it and set postgres."
  }
}

variable "cache" {
  description = <<-EOT
    The Memorystore instance and its network. See [Size of the cache](#size-of-the-cache).

    - `create`: Set to false to use [an existing instance](#an-existing-cache).
    - `instance`: The existing instance: its name in `project_id` and `region`, or its full name.
    - `two_tier`: Puts the cache in front of Firestore, which remains authoritative.
    - `network`: An existing network. By default, a network is created.
    - `subnetwork`: An existing subnetwork of `network`. The default has the network's name.
    - `connection_policy`: Set to false if the network already has a policy for Valkey or Redis Cluster in the region.
    - `vpc_connector`: The full name of an existing connector. By default, a connector is created.
    - `connector_cidr`: The address range of the connector that is created.
    - `memory_size_gb`: Redis only: the size, from 1 to 300.
    - `node_type`: Valkey only: the node type, which sets the size.
    - `tier`: Redis only: `BASIC`, or `STANDARD_HA` for a replica.
    - `version`: The default is `REDIS_7_2` or `VALKEY_8_0`.
    - `replica_count`: Valkey only: the number of replicas, up to 5.
  EOT
  type = object({
    create            = optional(bool, true)
    instance          = optional(string)
    two_tier          = optional(bool, false)
    network           = optional(string)
    subnetwork        = optional(string)
    connection_policy = optional(bool, true)
    vpc_connector     = optional(string)
    connector_cidr    = optional(string, "10.8.0.0/28")
    memory_size_gb    = optional(number, 1)
    node_type         = optional(string, "STANDARD_SMALL")
    tier              = optional(string, "BASIC")
    version           = optional(string)
    replica_count     = optional(number, 0)
  })
  default = {}

  validation {
    condition     = var.cache.create ? var.cache.instance == null : can(regex("^(projects/[^/]+/locations/[^/]+/instances/)?[a-z][a-z0-9-]*$", var.cache.instance))
    error_message = "For an existing instance, cache needs both create = false and instance, as NAME or projects/PROJECT/locations/REGION/instances/NAME."
  }

  validation {
    condition     = contains(["BASIC", "STANDARD_HA"], var.cache.tier)
    error_message = "cache.tier must be BASIC or STANDARD_HA."
  }

  validation {
    condition     = var.cache.memory_size_gb >= 1 && var.cache.memory_size_gb <= 300
    error_message = "cache.memory_size_gb must be between 1 and 300."
  }

  validation {
    condition = contains([
      "SHARED_CORE_NANO", "CUSTOM_PICO", "CUSTOM_MICRO", "CUSTOM_MINI", "STANDARD_SMALL", "STANDARD_LARGE",
      "HIGHCPU_MEDIUM", "HIGHMEM_MEDIUM", "HIGHMEM_XLARGE", "HIGHMEM_2XLARGE",
    ], var.cache.node_type)
    error_message = "cache.node_type must be STANDARD_SMALL, STANDARD_LARGE, HIGHCPU_MEDIUM, HIGHMEM_MEDIUM, HIGHMEM_XLARGE, HIGHMEM_2XLARGE, CUSTOM_PICO, CUSTOM_MICRO or CUSTOM_MINI, or for tests SHARED_CORE_NANO."
  }

  validation {
    condition     = var.cache.replica_count >= 0 && var.cache.replica_count <= 5
    error_message = "cache.replica_count must be between 0 and 5."
  }

  validation {
    condition     = alltrue([for number in [var.cache.memory_size_gb, var.cache.replica_count] : floor(number) == number])
    error_message = "cache.memory_size_gb and replica_count must be whole numbers."
  }

  validation {
    condition     = alltrue([for name in [var.cache.network, var.cache.subnetwork] : name == null || can(regex("^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$", name))])
    error_message = "cache.network and subnetwork must be short names, of the project and region here: 1-63 lower-case letters, digits and hyphens, such as default."
  }

  validation {
    condition     = can(cidrhost(var.cache.connector_cidr, 0)) && endswith(var.cache.connector_cidr, "/28")
    error_message = "cache.connector_cidr must be a range of addresses of the form 10.8.0.0/28."
  }

  validation {
    condition     = var.cache.version == null || can(regex("^(REDIS|VALKEY)_[0-9]+_[0-9X]+$", var.cache.version))
    error_message = "cache.version must be a version such as REDIS_7_2 or VALKEY_8_0."
  }

  validation {
    condition     = var.cache.vpc_connector == null || can(regex("^projects/[^/]+/locations/[^/]+/connectors/[^/]+$", var.cache.vpc_connector))
    error_message = "cache.vpc_connector must be projects/PROJECT/locations/REGION/connectors/NAME."
  }
}

# --- fifo -------------------------------------------------------------------

variable "fifo" {
  description = <<-EOT
    Settings for ordered delivery.

    - `max_delivery_attempts`: Limits deliveries on the fifo subscription; 0 is unlimited. With `FIFO_EARLY=nack` it must be 0 or 100, because early messages use up attempts.
    - `relay_topics`: Other existing topics that the outbox relay of fifo or a route may publish to.
  EOT
  type = object({
    max_delivery_attempts = optional(number, 100)
    relay_topics          = optional(set(string), [])
  })
  default = {}

  validation {
    condition     = contains(concat([0], range(5, 101)), var.fifo.max_delivery_attempts)
    error_message = "fifo.max_delivery_attempts must be 0 or a whole number from 5 to 100."
  }

  validation {
    condition     = alltrue([for topic in var.fifo.relay_topics : can(regex("^(projects/[^/]+/topics/)?[A-Za-z][A-Za-z0-9._~+%-]{2,254}$", topic))])
    error_message = "Each value in fifo.relay_topics must be NAME or projects/PROJECT/topics/NAME."
  }
}

# --- delay ------------------------------------------------------------------

variable "delay" {
  description = <<-EOT
    Settings for delayed delivery.

    - `mode`: Whether tasks call a release service (`handler`) or publish directly (`handler-less`).
    - `release`: The release service: `app_engine` or `function`.
    - `draining_release`: Keeps the previous release service running after a [switch](#switch-the-release-service).
    - `target_topics`: Existing topics that messages may name in `ptk-target`, in addition to the topics of `routes`.
  EOT
  type = object({
    mode             = optional(string, "handler")
    release          = optional(string, "app_engine")
    draining_release = optional(string)
    target_topics    = optional(set(string), [])
  })
  default = {}

  validation {
    condition     = contains(["handler", "handler-less"], var.delay.mode)
    error_message = "delay.mode must be handler or handler-less."
  }

  validation {
    condition     = contains(["app_engine", "function"], var.delay.release)
    error_message = "delay.release must be app_engine or function."
  }

  validation {
    condition     = var.delay.draining_release == null || (contains(["app_engine", "function"], coalesce(var.delay.draining_release, "-")) && var.delay.draining_release != var.delay.release)
    error_message = "delay.draining_release must be app_engine or function, whichever delay.release is not."
  }

  validation {
    condition     = var.delay.mode != "handler-less" || (var.delay.release != "function" && var.delay.draining_release == null)
    error_message = "delay.mode is handler-less, which has no release: leave delay.release and draining_release out, or set delay.mode to handler."
  }

  validation {
    condition     = alltrue([for topic in var.delay.target_topics : can(regex("^(projects/[^/]+/topics/)?[A-Za-z][A-Za-z0-9._~+%-]{2,254}$", topic))])
    error_message = "Each value in delay.target_topics must be NAME or projects/PROJECT/topics/NAME."
  }
}

variable "queues" {
  description = <<-EOT
    Cloud Tasks queues for delayed messages.

    - `count`: The number of queues that get new tasks.
    - `draining`: The number of additional queues that get no new tasks.
    - `generation`: Raise it for new queue names, because a deleted queue's name is reserved for days.
    - `region`: Applies only without App Engine. The default is the module's `region`.
    - `max_dispatches_per_second`: For each queue, at most 500. Raise `count` for more.
    - `max_concurrent_dispatches`: For each queue. It is capped at the release service's capacity.
    - `max_attempts`: After this many failures (-1 is unlimited), a message is dead-lettered, or gets a new task if it has an id. `DELAY_MAX_ATTEMPTS` in `settings.release` overrides this limit.
  EOT
  type = object({
    count                     = optional(number, 1)
    draining                  = optional(number, 0)
    generation                = optional(number, 1)
    region                    = optional(string)
    max_dispatches_per_second = optional(number, 500)
    # Of tasks that publish by themselves. A release gets no more than its instances take.
    max_concurrent_dispatches = optional(number, 1000)
    max_attempts              = optional(number, -1)
  })
  default = {}

  validation {
    condition     = var.queues.count >= 1 && var.queues.draining >= 0 && var.queues.count + var.queues.draining <= 100
    error_message = "queues.count must be 1 or more, draining 0 or more, and both together 100 at most."
  }

  validation {
    condition     = alltrue([for number in [var.queues.count, var.queues.draining, var.queues.max_concurrent_dispatches, var.queues.max_attempts] : floor(number) == number])
    error_message = "queues.count, draining, max_concurrent_dispatches and max_attempts must be whole numbers."
  }

  validation {
    condition     = var.queues.region == null || can(regex("^[a-z]+-[a-z]+[0-9]+$", var.queues.region))
    error_message = "queues.region must be a region, such as europe-west1. Omit it to use App Engine's region, or the region input without App Engine."
  }

  validation {
    condition     = var.queues.generation >= 1 && floor(var.queues.generation) == var.queues.generation
    error_message = "queues.generation must be a whole number from 1."
  }

  validation {
    condition     = var.queues.max_dispatches_per_second > 0 && var.queues.max_dispatches_per_second <= 500
    error_message = "queues.max_dispatches_per_second must be above 0 and at most 500; a higher rate needs a higher queues.count."
  }

  validation {
    condition     = var.queues.max_concurrent_dispatches >= 1 && var.queues.max_concurrent_dispatches <= 5000
    error_message = "queues.max_concurrent_dispatches must be between 1 and 5000."
  }

  validation {
    condition     = var.queues.max_attempts == -1 || var.queues.max_attempts >= 1
    error_message = "queues.max_attempts must be -1 (unlimited) or at least 1."
  }
}

variable "app_engine" {
  description = <<-EOT
    The App Engine release service.

    - `create`: Set to false if the application exists, and give its `location`.
    - `location`: The application's location. An application can never be moved or deleted.
    - `service`: The default is `default` in a new application and `release` in an existing one.
    - `instance_class`: `F1`, `F2`, `F4` or `F4_1G`.
    - `max_instances`: Allow 10 for each queue.
    - `grant_default_account`: Grants build roles to `PROJECT@appspot.gserviceaccount.com`. Disable it if that account was deleted, or if it already has the roles, which a destroy would revoke.
  EOT
  type = object({
    create   = optional(bool, true)
    location = optional(string)
    service  = optional(string)
    # Of its 384 MB ten releases of the largest messages take 262, the process included.
    instance_class = optional(string, "F1")
    # Ten instances release 100 messages at a time. That is the 500 a second of one queue, at 0.2 s for each.
    max_instances = optional(number, 10)

    grant_default_account = optional(bool, true)
  })
  default = {}

  validation {
    condition     = var.app_engine.location == null || can(regex("^[a-z]+-[a-z]+[0-9]*$", var.app_engine.location))
    error_message = "app_engine.location must be the name of a region, such as europe-west1 or, as App Engine itself calls it, europe-west."
  }

  validation {
    condition     = var.app_engine.service == null || can(regex("^[a-z][a-z0-9-]{0,62}$", var.app_engine.service))
    error_message = "app_engine.service must have 1-63 lower-case letters, digits and hyphens, and start with a letter."
  }

  validation {
    condition     = contains(["F1", "F2", "F4", "F4_1G"], var.app_engine.instance_class)
    error_message = "app_engine.instance_class must be F1, F2, F4 or F4_1G."
  }

  validation {
    condition     = var.app_engine.max_instances >= 1 && var.app_engine.max_instances <= 1000
    error_message = "app_engine.max_instances must be between 1 and 1000."
  }

  validation {
    condition     = floor(var.app_engine.max_instances) == var.app_engine.max_instances
    error_message = "app_engine.max_instances must be a whole number."
  }
}

# --- state ------------------------------------------------------------------

variable "firestore" {
  description = <<-EOT
    The Firestore database.

    - `create`: Set to false to use an existing Native-mode database.
    - `name`: The name of the database.
    - `indexes`: Set to false if the indexes and TTL policies exist, or `migrate --firestore` or another module manages them.
    - `location`: A region or multi-region. The default is the module's `region`.
    - `delete_on_destroy`: Without it, a destroy keeps the database with [its settings](#the-databases-settings).
    - `collection_prefix`: A prefix for the names of the toolkit's collections.
  EOT
  type = object({
    create            = optional(bool, true)
    name              = optional(string, "pubsub-toolkit")
    indexes           = optional(bool, true)
    location          = optional(string)
    delete_on_destroy = optional(bool, false)
    collection_prefix = optional(string, "")
  })
  default = {}

  validation {
    condition     = var.firestore.name == "(default)" || can(regex("^[a-z][a-z0-9-]{2,61}[a-z0-9]$", var.firestore.name))
    error_message = "firestore.name must be (default), or have 4-63 lower-case letters, digits and hyphens and start with a letter."
  }

  validation {
    condition     = !(var.firestore.create && var.firestore.name == "(default)")
    error_message = "firestore.name is (default), which exists or is made by App Engine: set firestore.create = false to use it, or another firestore.name."
  }

  validation {
    condition     = var.firestore.indexes || !var.firestore.create
    error_message = "firestore.indexes = false is for an existing database: also set firestore.create = false."
  }

  validation {
    condition     = var.firestore.location == null || can(regex("^[a-z]+(-[a-z]+)?[0-9]+$", var.firestore.location))
    error_message = "firestore.location must be the name of a region, such as europe-west1, or of a multi-region, such as eur3 or nam5."
  }

  validation {
    condition     = can(regex("^[A-Za-z0-9_-]{0,64}$", var.firestore.collection_prefix))
    error_message = "firestore.collection_prefix must have 0-64 letters, digits, underscores and hyphens."
  }
}

variable "postgres" {
  description = <<-EOT
    An existing Cloud SQL for PostgreSQL database, in place of Firestore. Run `pubsub-toolkit migrate` before you apply.

    - `connection_name`: The instance, as PROJECT:REGION:INSTANCE.
    - `secret`: The short or full name of the Secret Manager secret that holds the URL.
    - `secret_version`: The version of the secret: `latest`, a number or an alias.
    - `schema`: The toolkit's own schema.
    - `vpc_connector`: The full name of a connector. With it, the deployables use the instance's private IP address.
  EOT
  type = object({
    connection_name = string
    secret          = string
    secret_version  = optional(string, "latest")
    schema          = optional(string, "pubsub_toolkit")
    vpc_connector   = optional(string)
  })
  default = null

  validation {
    condition     = var.postgres == null || can(regex("^([a-z0-9.-]+:)?[a-z][a-z0-9-]*:[a-z]+-[a-z]+[0-9]+:[a-z][a-z0-9-]*$", var.postgres.connection_name))
    error_message = "postgres.connection_name must be PROJECT:REGION:INSTANCE, as printed by gcloud sql instances describe INSTANCE --format='value(connectionName)'."
  }

  validation {
    condition     = var.postgres == null || can(regex("^(projects/[^/]+/secrets/)?[A-Za-z0-9_-]{1,255}$", var.postgres.secret))
    error_message = "postgres.secret must name the Secret Manager secret that holds the URL: NAME or projects/PROJECT/secrets/NAME. Put a version in postgres.secret_version."
  }

  validation {
    condition     = var.postgres == null || can(regex("^[A-Za-z0-9_-]{1,63}$", var.postgres.secret_version))
    error_message = "postgres.secret_version must be latest, a number or an alias, and not a full name."
  }

  validation {
    condition     = var.postgres == null || (can(regex("^[a-z_][a-z0-9_]{0,62}$", var.postgres.schema)) && !can(regex("^(pg_|public$|information_schema$)", var.postgres.schema)))
    error_message = "postgres.schema must have 1-63 lower-case letters, digits and underscores, and not start with a digit or pg_. The toolkit needs its own schema, so public and information_schema are not allowed."
  }

  validation {
    condition     = try(var.postgres.vpc_connector, null) == null || can(regex("^projects/[^/]+/locations/[^/]+/connectors/[^/]+$", var.postgres.vpc_connector))
    error_message = "postgres.vpc_connector must be projects/PROJECT/locations/REGION/connectors/NAME. Omit it to use the instance's public IP address."
  }
}

variable "drained" {
  description = "Inputs whose change would normally be rejected for losing messages, tasks or keys, such as `[\"topics.final\"]`. Set this for one apply, after draining. The plan's error gives the names."
  type        = set(string)
  default     = []
}

# --- deployables ------------------------------------------------------------

variable "source_archives" {
  description = <<-EOT
    Paths of the deployment archives. The defaults are in `dist/deploy`, which the package includes and `npm run build` creates.

    - `functions`: The archive of the functions.
    - `appengine`: The archive of the App Engine release service.
  EOT
  type = object({
    functions = optional(string)
    appengine = optional(string)
  })
  default = {}

  validation {
    condition     = alltrue([for path in values(var.source_archives) : path == null || can(regex("\\.zip$", path))])
    error_message = "Each value in source_archives must be the path of a .zip file."
  }
}

variable "runtime" {
  description = "Node.js runtime of the functions and App Engine. The archives require Node.js 26."
  type        = string
  default     = "nodejs26"

  validation {
    condition     = contains(["nodejs26"], var.runtime)
    error_message = "runtime must be nodejs26, for which the archives are built."
  }
}

variable "functions" {
  description = <<-EOT
    Resources and limits of each function.

    - `timeout_seconds`: For dedup, fifo, delay and the release function, at most the ack deadline. By default it [follows from the sink's timeout](#timeouts).
    - `memory`: The memory of an instance. Large messages can need 500 MB.
    - `cpu`: The CPUs of an instance. Less than 1 needs `concurrency = 1`.
    - `concurrency`: The most requests at once in each instance.
    - `max_instances`: When all instances are full, a delivery is rejected and counts as an attempt. A route may use [fewer instances](#limits-of-a-route).
    - `ingress`: `ALLOW_INTERNAL_ONLY`, `ALLOW_INTERNAL_AND_GCLB` or `ALLOW_ALL`.
  EOT
  type = object({
    timeout_seconds = optional(number)
    # A process takes 140 MB, and up to 500 with as many of the largest messages as it has in hand at a time: 1G leaves room.
    memory = optional(string, "512M")
    # Less than one takes one message at a time.
    cpu = optional(number, 1)
    # Handlers wait for stores and sinks most of their time. Of large messages most wait in their connections, whatever stands here.
    concurrency = optional(number, 20)
    # 400 messages at a time limit the cost of a backlog and the load on a sink.
    max_instances = optional(number, 20)
    ingress       = optional(string, "ALLOW_INTERNAL_ONLY")
  })
  default = {}

  validation {
    condition     = coalesce(var.functions.timeout_seconds, 60) >= 1 && coalesce(var.functions.timeout_seconds, 60) <= 600
    error_message = "functions.timeout_seconds must be between 1 and 600, the longest ack deadline."
  }

  validation {
    condition     = can(regex("^[0-9]+(M|Mi|G|Gi)$", var.functions.memory))
    error_message = "functions.memory must be a size, such as 512M or 1G."
  }

  validation {
    condition     = var.functions.max_instances >= 1 && var.functions.max_instances <= 1000
    error_message = "functions.max_instances must be between 1 and 1000."
  }

  validation {
    condition     = var.functions.concurrency >= 1 && var.functions.concurrency <= 1000
    error_message = "functions.concurrency must be between 1 and 1000."
  }

  validation {
    condition     = var.functions.cpu >= 0.08 && (var.functions.cpu <= 1 || contains([2, 4, 6, 8], var.functions.cpu))
    error_message = "functions.cpu must be between 0.08 and 1, or be 2, 4, 6 or 8."
  }

  validation {
    condition     = var.functions.concurrency == 1 || var.functions.cpu >= 1
    error_message = "functions.concurrency may be more than 1 only with functions.cpu of 1 or more."
  }

  validation {
    condition     = alltrue([for number in [var.functions.timeout_seconds, var.functions.concurrency, var.functions.max_instances] : floor(number) == number if number != null])
    error_message = "functions.timeout_seconds, concurrency and max_instances must be whole numbers."
  }

  validation {
    condition     = contains(["ALLOW_INTERNAL_ONLY", "ALLOW_INTERNAL_AND_GCLB", "ALLOW_ALL"], var.functions.ingress)
    error_message = "functions.ingress must be ALLOW_INTERNAL_ONLY, ALLOW_INTERNAL_AND_GCLB or ALLOW_ALL."
  }
}

variable "settings" {
  description = <<-EOT
    Additional environment variables, validated against `settings.json`. Variables that the module derives from other inputs cannot be set here.

    - `dedup`: For the dedup function.
    - `fifo`: For the fifo function.
    - `delay`: For the delay function.
    - `release`: For the release service.
  EOT
  type = object({
    dedup   = optional(map(string), {})
    fifo    = optional(map(string), {})
    delay   = optional(map(string), {})
    release = optional(map(string), {})
  })
  default = {}
}

# --- observability ----------------------------------------------------------

variable "notification_channels" {
  description = "Full names of existing Cloud Monitoring notification channels that receive alerts."
  type        = list(string)
  default     = []

  validation {
    condition     = alltrue([for channel in var.notification_channels : can(regex("^projects/[^/]+/notificationChannels/[^/]+$", channel))])
    error_message = "Each value in notification_channels must be projects/PROJECT/notificationChannels/ID."
  }
}

variable "alerts" {
  description = <<-EOT
    Alert thresholds.

    - `oldest_unacked_seconds`: The age of the oldest unacked message. Stored retries are acked, and do not count.
    - `lateness_seconds`: The lateness of tasks and messages (99th percentile).
    - `queue_depth`: The tasks in a queue.
    - `failed_requests`: The failed requests in five minutes.
    - `cache_memory_percent`: The memory use of the cache.
    - `still_queue_days`: The days without a dispatch from a non-empty queue; 0 disables the alert.
  EOT
  type = object({
    oldest_unacked_seconds = optional(number, 600)
    lateness_seconds       = optional(number, 60)
    queue_depth            = optional(number, 1000000)
    failed_requests        = optional(number, 20)
    cache_memory_percent   = optional(number, 80)
    still_queue_days       = optional(number, 3)
  })
  default = {}

  validation {
    condition     = alltrue([for threshold in values(var.alerts) : threshold >= 0])
    error_message = "Each value in alerts must be 0 or more."
  }

  validation {
    condition     = floor(var.alerts.still_queue_days) == var.alerts.still_queue_days && var.alerts.still_queue_days <= 20
    error_message = "alerts.still_queue_days must be a whole number up to 20, because tasks expire after 31 days."
  }

  validation {
    condition     = var.alerts.cache_memory_percent < 100
    error_message = "alerts.cache_memory_percent must be less than 100: a full cache rejects new keys."
  }
}
