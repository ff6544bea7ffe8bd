import type { Planted } from './fault.ts';

const subscriptionModule = 'modules/subscription/main.tf';

/** Deliberate mistakes in which a resource is misconfigured for its purpose. */
export const settingFaults: readonly Planted[] = [
  {
    kind: 'a TTL that is not deployed',
    edits: [
      {
        file: 'modules/firestore/main.tf',
        from: 'for_each = each.value.ttl ?',
        to: 'for_each = each.value.ttl && each.value.collectionGroup != "ptk-payloads" ?',
      },
    ],
    foundBy: 'rules',
    says: /no google_firestore_field with ttl_config for ptk-payloads/,
  },
  {
    kind: 'no subscription on the dead-letter topic',
    edits: [
      {
        file: subscriptionModule,
        from: '  topic                      = module.dead_letter[0].topic.id',
        to: '  topic                      = var.topic_id',
      },
    ],
    foundBy: 'rules',
    says: /dead-letter has no subscription/,
  },
  {
    kind: 'an attribute that changes in every plan',
    edits: [
      {
        file: 'modules/topic/main.tf',
        from: '= var.labels',
        to: '= merge(var.labels, { applied = formatdate("hhmmss", timestamp()) })',
      },
    ],
    foundBy: 'apply',
    says: /google_pubsub_topic\.this: update/,
  },
  {
    kind: 'a value that the service leaves out',
    edits: [
      {
        file: 'modules/observability/main.tf',
        from: 'position * 4 if position > 0',
        to: 'position * 4',
      },
    ],
    foundBy: 'apply',
    says: /google_monitoring_dashboard\.this: update/,
  },
  {
    kind: 'ordering for the delay function, and none for the others',
    edits: [{ file: subscriptionModule, from: '= var.ordering', to: '= !var.ordering' }],
    foundBy: 'rules',
    says: /enable_message_ordering must be false/,
  },
  {
    kind: 'a route whose messages overtake each other after an outage',
    deployment: 'routes',
    edits: [
      { file: 'routes.tf', from: 'max_delivery_attempts = 0', to: 'max_delivery_attempts = 100' },
    ],
    foundBy: 'rules',
    says: /a dead-letter policy breaks its order/,
  },
  {
    kind: 'a request that ends before its sink call',
    deployment: 'routes',
    edits: [{ file: 'routes.tf', from: 'margin_seconds = 40', to: 'margin_seconds = 39' }],
    foundBy: 'rules',
    says: /timeout_seconds is 69; its sink needs 70/,
  },
  {
    kind: 'few attempts for early messages that do not park',
    edits: [
      {
        file: 'deployables.tf',
        from: '"fifo" ? var.fifo.max_delivery_attempts',
        to: '"fifo" ? 20',
      },
      {
        file: 'environment.tf',
        from: 'SINK = local.sinks.fifo',
        to: 'FIFO_EARLY = "nack", SINK = local.sinks.fifo',
      },
    ],
    foundBy: 'rules',
    says: /allow 100 attempts, or set early to park/,
  },
  {
    kind: 'a required environment variable is missing',
    edits: [{ file: 'environment.tf', from: `CONSUMER = "\${var.name_prefix}-fifo", `, to: '' }],
    foundBy: 'rules',
    says: /CONSUMER is not set; fifo needs it/,
  },
  {
    kind: 'retention above the lifetime of keys',
    edits: [
      {
        file: 'environment.tf',
        from: '+ max(var.subscription.dead_letter_retention_seconds, var.features.delay ? 2678400 : 0) + 86400',
        to: '- 4800',
      },
    ],
    foundBy: 'rules',
    says: /ttlSeconds is 600000; it must be at least 604800/,
  },
  {
    kind: 'a missing sweep job',
    edits: [
      { file: 'deployables.tf', from: 'fifo  = ["sweep", "relay"]', to: 'fifo  = ["relay"]' },
    ],
    foundBy: 'rules',
    says: /no Cloud Scheduler job posts to \/sweep/,
  },
  {
    kind: 'an index that a query needs is missing',
    edits: [
      {
        file: 'modules/firestore/main.tf',
        from: '= each.value.fields',
        to: '= slice(each.value.fields, 0, 2)',
      },
    ],
    foundBy: 'rules',
    says: /no google_firestore_index for ptk-parked: consumer ASCENDING, stream ASCENDING, epoch/,
  },
  {
    kind: 'a limit of attempts that reaches a queue',
    deployment: 'usedProject',
    edits: [
      {
        file: 'modules/delay/variables.tf',
        from: 'draining                  = number',
        to: 'draining = number\n    max_attempts = number',
      },
      {
        file: 'modules/delay/main.tf',
        from: 'max_attempts       = -1',
        to: 'max_attempts = var.queues.max_attempts',
      },
    ],
    foundBy: 'rules',
    says: /max_attempts is 10; it must be -1, or a message is lost with its task/,
  },
  {
    kind: 'functions with too little memory for large messages',
    edits: [
      { file: 'variables.tf', from: 'optional(string, "512M")', to: 'optional(string, "256M")' },
    ],
    foundBy: 'rules',
    says: /google_cloudfunctions2_function\S+: available_memory is 256M; large messages take up to 500 MB/,
  },
  {
    kind: 'more tasks at once than instances take',
    edits: [{ file: 'deployables.tf', from: 'local.releases_per_queue...', to: '5000' }],
    foundBy: 'rules',
    says: /its instances take 100 tasks at a time, and the queues dispatch 1000/,
  },
];
