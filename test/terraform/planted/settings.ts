import type { Planted } from '../trees.ts';

const subscriptionModule = 'modules/subscription/main.tf';

/** Resources that do not do what they are for. */
export const settingFaults: readonly Planted[] = [
  {
    kind: 'a TTL that is not deployed',
    tree: 'terraform',
    edits: [
      {
        file: 'modules/firestore/main.tf',
        from: 'for_each = each.value.ttl ?',
        to: 'for_each = each.value.ttl && each.value.collectionGroup != "ptk-payloads" ?',
      },
    ],
    tier: 'B',
    says: /no google_firestore_field with ttl_config for ptk-payloads/,
  },
  {
    kind: 'no subscription on the dead-letter topic',
    tree: 'terraform',
    edits: [
      {
        file: subscriptionModule,
        from: '  topic                      = module.dead_letter[0].topic.id',
        to: '  topic                      = var.topic_id',
      },
    ],
    tier: 'B',
    says: /dead-letter has no subscription/,
  },
  {
    kind: 'an attribute that is another each time',
    tree: 'terraform',
    edits: [
      {
        file: 'modules/topic/main.tf',
        from: '= var.labels',
        to: '= merge(var.labels, { applied = formatdate("hhmmss", timestamp()) })',
      },
    ],
    tier: 'B',
    says: /google_pubsub_topic\.this: update/,
  },
  {
    kind: 'a value that the service leaves out',
    tree: 'terraform',
    edits: [
      {
        file: 'modules/observability/main.tf',
        from: 'position * 4 if position > 0',
        to: 'position * 4',
      },
    ],
    tier: 'B',
    says: /google_monitoring_dashboard\.this: update/,
  },
  {
    kind: 'ordering on a subscription that pushes',
    tree: 'terraform',
    edits: [{ file: subscriptionModule, from: '= var.ordering', to: '= !var.ordering' }],
    tier: 'B',
    says: /enable_message_ordering must be false/,
  },
  {
    kind: 'few attempts for early messages that do not park',
    tree: 'terraform',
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
    tier: 'B',
    says: /allow 100 attempts, or set early to park/,
  },
  {
    kind: 'a required environment variable is missing',
    tree: 'terraform',
    edits: [{ file: 'environment.tf', from: `CONSUMER = "\${var.name_prefix}-fifo", `, to: '' }],
    tier: 'B',
    says: /CONSUMER is not set; fifo needs it/,
  },
  {
    kind: 'retention above the lifetime of keys',
    tree: 'terraform',
    edits: [
      {
        file: 'environment.tf',
        from: '+ max(var.subscription.dead_letter_retention_seconds, var.features.delay ? 2678400 : 0) + 86400',
        to: '- 4800',
      },
    ],
    tier: 'B',
    says: /ttlSeconds is 600000; it must be at least 604800/,
  },
  {
    kind: 'nobody sweeps',
    tree: 'terraform',
    edits: [{ file: 'deployables.tf', from: 'fifo = ["sweep", "relay"]', to: 'fifo = ["relay"]' }],
    tier: 'B',
    says: /no Cloud Scheduler job posts to \/sweep/,
  },
  {
    kind: 'an index that a query needs is missing',
    tree: 'terraform',
    edits: [
      {
        file: 'modules/firestore/main.tf',
        from: '= each.value.fields',
        to: '= slice(each.value.fields, 0, 2)',
      },
    ],
    tier: 'B',
    says: /no google_firestore_index for ptk-parked: consumer ASCENDING, stream ASCENDING, epoch/,
  },
  {
    kind: 'a limit of attempts that reaches a queue',
    tree: 'usedProject',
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
    tier: 'B',
    says: /max_attempts is 10; it must be -1, or a message is lost with its task/,
  },
  {
    kind: 'functions that large messages end',
    tree: 'terraform',
    edits: [
      { file: 'variables.tf', from: 'optional(string, "512M")', to: 'optional(string, "256M")' },
    ],
    tier: 'B',
    says: /google_cloudfunctions2_function\S+: available_memory is 256M; large messages take up to 500 MB/,
  },
  {
    kind: 'more tasks at once than instances take',
    tree: 'terraform',
    edits: [{ file: 'deployables.tf', from: 'local.releases_per_queue...', to: '5000' }],
    tier: 'B',
    says: /its instances take 100 tasks at a time, and the queues dispatch 1000/,
  },
];
