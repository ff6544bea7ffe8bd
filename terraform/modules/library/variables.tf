# --- where ------------------------------------------------------------------

variable "project_id" {
  description = "Existing project, with billing."
  type        = string

  validation {
    condition     = can(regex("^[a-z][a-z0-9-]{4,28}[a-z0-9]$", var.project_id))
    error_message = "project_id must have 6-30 lower-case letters, digits and hyphens, start with a letter and not end with a hyphen."
  }
}

variable "name" {
  description = "Name of the service. Its accounts, queues, schedule, dead-letter topic and probe topic start with it, so it must be unique in the project."
  type        = string

  validation {
    condition     = can(regex("^[a-z]([a-z0-9-]{0,20}[a-z0-9])?$", var.name)) && !startswith(var.name, "goog")
    error_message = "name must have 1-22 lower-case letters, digits and hyphens, start with a letter (not with goog) and not end with a hyphen."
  }
}

variable "region" {
  description = "Region of the queues, the schedule, the Cloud Run service and, by default, the database."
  type        = string
  default     = "europe-west1"
  nullable    = false

  validation {
    condition     = can(regex("^[a-z]+-[a-z]+[0-9]+$", var.region))
    error_message = "region must be the name of a region, such as europe-west1, and not of a zone or a multi-region."
  }
}

variable "labels" {
  description = "Labels of the topics and subscriptions."
  type        = map(string)
  default     = {}
  nullable    = false

  validation {
    condition     = alltrue([for name, value in var.labels : can(regex("^[\\p{Ll}\\p{Lo}][\\p{Ll}\\p{Lo}\\p{N}_-]{0,62}$", name)) && can(regex("^[\\p{Ll}\\p{Lo}\\p{N}_-]{0,63}$", value))])
    error_message = "labels must have names of 1-63 and values of 0-63 lower-case letters, digits, underscores and hyphens; a name starts with a letter."
  }
}

variable "enable_apis" {
  description = "Whether to enable the APIs that are needed. They stay enabled after a destroy."
  type        = bool
  default     = true
  nullable    = false
}

# --- messages ---------------------------------------------------------------

variable "topics" {
  description = <<-EOT
    Topics by name. An existing topic that the service only subscribes to needs no entry.

    - `create`: Set to false for an existing topic, by short or full name.
    - `publish`: Whether the service may publish to the topic.
  EOT
  type = map(object({
    create  = optional(bool, true)
    publish = optional(bool, true)
  }))
  default  = {}
  nullable = false

  validation {
    condition     = alltrue([for name in keys(var.topics) : can(regex("^(projects/[^/]+/topics/)?[A-Za-z][A-Za-z0-9._~+%-]{2,254}$", name)) && !startswith(basename(name), "goog")])
    error_message = "Each key of topics must be NAME or projects/PROJECT/topics/NAME. A name has 3-255 letters, digits and -._~+%, and starts with a letter (not with goog)."
  }

  validation {
    condition     = alltrue([for name, topic in var.topics : !topic.create || !strcontains(name, "/")])
    error_message = "A full name in topics refers to an existing topic: set create = false, or use the short name."
  }
}

variable "schemas" {
  description = "The schemas of existing topics that the service publishes to, by short or full name. The service may read them, so that `publish` rejects an invalid message before it is stored."
  type        = set(string)
  default     = []
  nullable    = false

  validation {
    condition     = alltrue([for schema in var.schemas : can(regex("^(projects/[^/]+/schemas/)?[A-Za-z][A-Za-z0-9._~+%-]{2,254}$", schema))])
    error_message = "Each value in schemas must be NAME or projects/PROJECT/schemas/NAME, without a revision."
  }
}

variable "subscriptions" {
  description = <<-EOT
    Subscriptions to create, by name.

    - `topic`: The short or full name of the topic.
    - `push_path`: Where `receive` is mounted. Null for `subscribe`, which pulls.
    - `filter`: A Pub/Sub filter of up to 256 bytes.
    - `ordering`: Whether Pub/Sub keeps the order of an ordering key. If it is omitted, a new subscription has ordering, and an existing one [keeps its setting](#ordering).
    - `exactly_once`: Enables Pub/Sub's exactly-once delivery, for pull subscriptions.
    - `ack_deadline_seconds`: From 10 to 600.
    - `retention_seconds`: How long unacked messages are kept, from 10 minutes to 31 days.
    - `retain_acked_messages`: Also keeps acked messages for `retention_seconds`, for a replay after a bad deployment, or a seek after the database is restored.
    - `minimum_backoff_seconds`: Pub/Sub's shortest wait before a redelivery. It does not apply to stored retries.
    - `maximum_backoff_seconds`: Pub/Sub's longest wait before a redelivery, up to 600.
    - `max_delivery_attempts`: The limit of Pub/Sub's own dead-letter policy; 0 means no policy. A value above 25 also raises the library's default attempt limit.
  EOT
  type = map(object({
    topic                   = string
    push_path               = optional(string)
    filter                  = optional(string)
    ordering                = optional(bool)
    exactly_once            = optional(bool, false)
    ack_deadline_seconds    = optional(number, 60)
    retention_seconds       = optional(number, 604800)
    retain_acked_messages   = optional(bool, false)
    minimum_backoff_seconds = optional(number, 1)
    maximum_backoff_seconds = optional(number, 600)
    max_delivery_attempts   = optional(number, 0)
  }))
  default  = {}
  nullable = false

  validation {
    condition     = alltrue([for name in keys(var.subscriptions) : can(regex("^[A-Za-z][A-Za-z0-9._~+%-]{2,254}$", name)) && !startswith(name, "goog")])
    error_message = "Each key of subscriptions must have 3-255 letters, digits and -._~+%, and start with a letter (not with goog)."
  }

  validation {
    condition     = alltrue([for one in values(var.subscriptions) : can(regex("^(projects/[^/]+/topics/)?[A-Za-z][A-Za-z0-9._~+%-]{2,254}$", one.topic))])
    error_message = "Each topic in subscriptions must be NAME or projects/PROJECT/topics/NAME."
  }

  validation {
    condition     = alltrue([for one in values(var.subscriptions) : one.push_path == null || can(regex("^/[^\\s#]*$", one.push_path))])
    error_message = "Each push_path in subscriptions must be a path, such as /pubsub; the host comes from endpoint."
  }

  validation {
    condition     = alltrue([for one in values(var.subscriptions) : !one.exactly_once || one.push_path == null])
    error_message = "Pub/Sub offers exactly_once only for pull subscriptions: remove push_path and use subscribe, or remove exactly_once, since receive deduplicates without it."
  }

  validation {
    condition     = alltrue([for one in values(var.subscriptions) : one.filter == null || try(length(one.filter) > 0 && length(replace(base64encode(one.filter), "=", "")) <= 342, false)])
    error_message = "Each filter in subscriptions must have 1-256 bytes; leave it out to receive every message."
  }

  validation {
    condition     = alltrue([for one in values(var.subscriptions) : contains(range(10, 601), one.ack_deadline_seconds)])
    error_message = "Each ack_deadline_seconds in subscriptions must be a whole number from 10 to 600."
  }

  validation {
    condition     = alltrue([for one in values(var.subscriptions) : one.retention_seconds >= 600 && one.retention_seconds <= 2678400 && floor(one.retention_seconds) == one.retention_seconds])
    error_message = "Each retention_seconds in subscriptions must be a whole number from 600 (10 minutes) to 2678400 (31 days)."
  }

  validation {
    condition = alltrue([
      for one in values(var.subscriptions) :
      contains(range(0, 601), one.minimum_backoff_seconds) && contains(range(0, 601), one.maximum_backoff_seconds) && one.minimum_backoff_seconds <= one.maximum_backoff_seconds
    ])
    error_message = "minimum_backoff_seconds and maximum_backoff_seconds in subscriptions must be whole numbers from 0 to 600, the first not above the second."
  }

  validation {
    condition     = alltrue([for one in values(var.subscriptions) : contains(concat([0], range(5, 101)), one.max_delivery_attempts)])
    error_message = "Each max_delivery_attempts in subscriptions must be 0 or a whole number from 5 to 100."
  }
}

# --- the service ------------------------------------------------------------

variable "service_account" {
  description = <<-EOT
    The account that the service runs as.

    - `create`: Set to false to use an existing account.
    - `email`: The existing account.
  EOT
  type = object({
    create = optional(bool, true)
    email  = optional(string)
  })
  default  = {}
  nullable = false

  validation {
    condition     = var.service_account.create ? var.service_account.email == null : can(regex("^[^\\s@:]+@[^\\s@]+\\.gserviceaccount\\.com$", var.service_account.email))
    error_message = "service_account must be { create = false, email = \"NAME@PROJECT.iam.gserviceaccount.com\" } for an existing account; leave it out to have one created."
  }
}

variable "endpoint" {
  description = <<-EOT
    Where pushes, tasks and the schedule reach the service. Null for a service that only pulls.

    - `cloud_run`: The name of a Cloud Run service in `region`, as a literal.
    - `url`: An HTTPS origin, instead of `cloud_run`.
    - `grant_invoker`: Set to false until a Cloud Run service that is deployed outside Terraform exists.
  EOT
  type = object({
    cloud_run     = optional(string)
    url           = optional(string)
    grant_invoker = optional(bool, true)
  })
  default = null

  validation {
    condition     = var.endpoint == null || try((var.endpoint.cloud_run == null) != (var.endpoint.url == null), false)
    error_message = "endpoint must have either cloud_run or url."
  }

  validation {
    condition     = try(var.endpoint.cloud_run, null) == null || can(regex("^[a-z]([a-z0-9-]{0,47}[a-z0-9])?$", var.endpoint.cloud_run))
    error_message = "endpoint.cloud_run must be the short name of a Cloud Run service: 1-49 lower-case letters, digits and hyphens."
  }

  validation {
    condition     = try(var.endpoint.url, null) == null || can(regex("^https://[A-Za-z0-9.-]+(:[0-9]{1,5})?$", var.endpoint.url))
    error_message = "endpoint.url must be an HTTPS origin without a path or a slash at its end, such as https://shop.example.com."
  }
}

variable "cloud_run_depends_on" {
  description = "The Cloud Run service of `endpoint` if this configuration creates it, as `[google_cloud_run_v2_service.NAME.id]`. Only the invoker grant and the schedule wait for it, so the service can use this module's outputs."
  type        = list(string)
  default     = []
  nullable    = false
}

variable "schedule" {
  description = <<-EOT
    The Cloud Scheduler job that calls `ptk.work`. There is none without an `endpoint`.

    - `enabled`: A service that always has CPU does not need the job.
    - `path`: Where `ptk.work` is mounted.
    - `cron`: When the job runs.
  EOT
  type = object({
    enabled = optional(bool, true)
    path    = optional(string, "/work")
    cron    = optional(string, "* * * * *")
  })
  default  = {}
  nullable = false

  validation {
    condition     = can(regex("^/[^\\s#]*$", var.schedule.path))
    error_message = "schedule.path must be a path, such as /work."
  }

  validation {
    condition     = can(regex("^[0-9*,/-]+( [0-9A-Za-z*,/-]+){4}$", var.schedule.cron))
    error_message = "schedule.cron must have five fields, such as */5 * * * *."
  }
}

# --- later ------------------------------------------------------------------

variable "queues" {
  description = <<-EOT
    Cloud Tasks queues for delayed messages and for waking push subscriptions. Their tasks call `ptk.release` at `/tasks/release` of the `endpoint`.

    - `count`: The number of queues that get new tasks. Set 0 for a worker that delays nothing or releases delayed messages itself.
    - `draining`: The number of additional queues that get no new tasks.
    - `generation`: Raise it for new queue names, because a deleted queue's name is reserved for days.
    - `max_dispatches_per_second`: For each queue, at most 500. Raise `count` for more.
    - `max_concurrent_dispatches`: For each queue, at most 5,000.
  EOT
  type = object({
    count                     = optional(number, 1)
    draining                  = optional(number, 0)
    generation                = optional(number, 1)
    max_dispatches_per_second = optional(number, 500)
    max_concurrent_dispatches = optional(number, 100)
  })
  default  = {}
  nullable = false

  validation {
    condition     = contains(range(0, 101), var.queues.count) && contains(range(0, 101), var.queues.draining) && var.queues.count + var.queues.draining <= 100 && (var.queues.count > 0 || var.queues.draining == 0)
    error_message = "queues.count and draining must be whole numbers from 0, together 100 at most; draining needs a count of 1 or more."
  }

  validation {
    condition     = var.queues.generation >= 1 && floor(var.queues.generation) == var.queues.generation
    error_message = "queues.generation must be a whole number from 1."
  }

  validation {
    condition     = var.queues.max_dispatches_per_second > 0 && var.queues.max_dispatches_per_second <= 500
    error_message = "queues.max_dispatches_per_second must be above 0 and 500 at most; a higher rate needs a higher queues.count."
  }

  validation {
    condition     = var.queues.max_concurrent_dispatches >= 1 && var.queues.max_concurrent_dispatches <= 5000 && floor(var.queues.max_concurrent_dispatches) == var.queues.max_concurrent_dispatches
    error_message = "queues.max_concurrent_dispatches must be a whole number from 1 to 5000."
  }
}

variable "release" {
  description = "The output `release` of the root module, to use its queues and its release in place of `queues` and `ptk.release`. That is how a service without an `endpoint` uses Cloud Tasks."
  type = object({
    kind              = string
    queues            = list(string)
    url               = string
    caller            = string
    service           = string
    account           = string
    database          = string
    collection_prefix = string
    postgres          = optional(object({ connection_name = string, schema = string }))
  })
  default = null
}

# --- state ------------------------------------------------------------------

variable "firestore" {
  description = <<-EOT
    The Firestore database.

    - `create`: Set to false to use an existing Native-mode database.
    - `name`: The name of the database.
    - `indexes`: Set to false if `migrate --firestore` or another module manages the indexes and TTL policies of this database and `collection_prefix`.
    - `location`: A region or multi-region. The default is the module's `region`.
    - `delete_on_destroy`: Without it, a destroy keeps the database.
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
  default  = {}
  nullable = false

  validation {
    condition     = var.firestore.name == "(default)" ? !var.firestore.create : can(regex("^[a-z][a-z0-9-]{2,61}[a-z0-9]$", var.firestore.name))
    error_message = "firestore.name must have 4-63 lower-case letters, digits and hyphens and start with a letter, or be (default) with create = false."
  }

  validation {
    condition     = var.firestore.location == null || can(regex("^[a-z]+(-[a-z]+)?[0-9]+$", var.firestore.location))
    error_message = "firestore.location must be the name of a region, such as europe-west1, or of a multi-region, such as eur3."
  }

  validation {
    condition     = can(regex("^[A-Za-z0-9_-]{0,64}$", var.firestore.collection_prefix))
    error_message = "firestore.collection_prefix must have 0-64 letters, digits, underscores and hyphens."
  }

  validation {
    condition     = var.firestore.create ? var.firestore.indexes : var.firestore.location == null && !var.firestore.delete_on_destroy
    error_message = "firestore.indexes = false is for an existing database (create = false); location and delete_on_destroy are for one that is created."
  }
}

variable "postgres" {
  description = <<-EOT
    An existing Cloud SQL for PostgreSQL database, in place of Firestore. The service may connect to the instance and read the secret.

    - `connection_name`: The instance, as PROJECT:REGION:INSTANCE.
    - `secret`: The short or full name of the Secret Manager secret that holds the URL.
    - `secret_version`: The version of the secret: `latest`, a number or an alias.
    - `schema`: The toolkit's own schema.
  EOT
  type = object({
    connection_name = string
    secret          = string
    secret_version  = optional(string, "latest")
    schema          = optional(string, "pubsub_toolkit")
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
}

variable "drained" {
  description = "Inputs whose change would normally be rejected for losing messages, tasks or keys. Set this for one apply, after draining. The plan's error gives the names."
  type        = set(string)
  default     = []
  nullable    = false
}

# --- alerts -----------------------------------------------------------------

variable "alerts" {
  description = <<-EOT
    Creates alert policies on the service's gauges; null creates none.

    - `notification_channels`: The full names of existing channels.
    - `oldest_wait_seconds`: The threshold for the longest wait of a message.
    - `outbox_age_seconds`: The threshold for the age of the oldest outbox entry.
    - `paused_seconds`: The threshold for the length of a pause. The default is 12 hours, or half of the shortest retention if that is less.
  EOT
  type = object({
    notification_channels = optional(list(string), [])
    oldest_wait_seconds   = optional(number, 3600)
    outbox_age_seconds    = optional(number, 600)
    paused_seconds        = optional(number)
  })
  default = null

  validation {
    condition     = var.alerts == null ? true : alltrue([for channel in var.alerts.notification_channels : can(regex("^projects/[^/]+/notificationChannels/[^/]+$", channel))])
    error_message = "Each value in alerts.notification_channels must be projects/PROJECT/notificationChannels/ID."
  }

  validation {
    condition     = var.alerts == null ? true : alltrue([for seconds in compact([var.alerts.oldest_wait_seconds, var.alerts.outbox_age_seconds, var.alerts.paused_seconds]) : can(regex("^[0-9]+$", seconds))])
    error_message = "Each threshold in alerts must be a whole number of seconds, 0 or more."
  }
}
