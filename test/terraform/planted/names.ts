import type { Planted } from '../trees.ts';

const alertModule = 'modules/observability/main.tf';

/** What is told of a resource, and is not so. */
export const nameFaults: readonly Planted[] = [
  {
    kind: 'a topic of dead letters that there is not',
    tree: 'terraform',
    edits: [{ file: 'environment.tf', from: '-dead-letter"', to: '-deadletter"' }],
    tier: 'B',
    says: /DEAD_LETTER_TOPIC names \S+-deadletter, which is not there/,
  },
  {
    kind: 'tasks to a service of others',
    tree: 'usedProject',
    edits: [
      {
        file: 'modules/delay/main.tf',
        from: 'service = app_engine_routing_override.value',
        to: 'service = "default"',
      },
    ],
    tier: 'B',
    says: /its tasks go to the service default; deployed is release/,
  },
  {
    kind: 'collections without their prefix',
    tree: 'usedProject',
    edits: [
      {
        file: 'modules/firestore/main.tf',
        from: `collection = "\${var.collection_prefix}\${each.value.collectionGroup}"\n  field`,
        to: 'collection = each.value.collectionGroup\n  field',
      },
    ],
    tier: 'B',
    says: /no google_firestore_field with ttl_config for shop-ptk-dedup/,
  },
  {
    kind: 'a cache that is called without TLS',
    tree: 'usedProject',
    edits: [{ file: 'modules/cache/main.tf', from: '"rediss://', to: '"redis://' }],
    tier: 'B',
    says: /REDIS_URL begins with redis:; \S+ takes rediss:/,
  },
  {
    kind: 'an alert on a metric that there is not',
    tree: 'terraform',
    edits: [
      {
        file: alertModule,
        from: 'subscription/num_undelivered_messages',
        to: 'subscription/num_undelivered_letters',
      },
    ],
    tier: 'B',
    says: /num_undelivered_letters is no metric that is built in/,
  },
  {
    kind: 'a cache that fills up unseen',
    tree: 'usedProject',
    edits: [
      {
        file: 'main.tf',
        from: 'cache                     = local.uses_cache ?',
        to: 'cache                     = !local.uses_cache ?',
      },
    ],
    tier: 'B',
    says: /google_redis_instance\S+: no alert is on its redis\.googleapis\.com\/stats\/memory\/usage_ratio/,
  },
  {
    kind: 'a cache by the name that Cloud Monitoring does not know',
    tree: 'usedProject',
    edits: [
      {
        file: 'modules/cache/outputs.tf',
        from: 'google_redis_instance.this[0].id',
        to: 'google_redis_instance.this[0].name',
      },
    ],
    tier: 'B',
    says: /there is no redis_instance ptk-dedup/,
  },
  {
    kind: 'an alert that nothing can raise',
    tree: 'usedProject',
    edits: [
      {
        file: alertModule,
        from: 'var.thresholds.cache_memory_percent / 100',
        to: 'var.thresholds.cache_memory_percent',
      },
    ],
    tier: 'B',
    says: /threshold_value is 80; redis\.googleapis\.com\/stats\/memory\/usage_ratio ends at 1/,
  },
  {
    kind: 'an alert on lines that nobody writes',
    tree: 'terraform',
    edits: [
      { file: alertModule, from: 'AND jsonPayload.message = (', to: 'AND jsonPayload.msg = (' },
    ],
    tier: 'B',
    says: /no line that a deployable writes has jsonPayload\.msg/,
  },
  {
    kind: 'alerts that tell nobody',
    tree: 'usedProject',
    edits: [
      {
        file: alertModule,
        from: 'notification_channels = var.notification_channels',
        to: 'notification_channels = []',
      },
    ],
    tier: 'B',
    says: /it does not tell projects\/\S+\/notificationChannels\/17/,
  },
];
