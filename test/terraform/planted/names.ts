import type { Planted } from './fault.ts';

const alertModule = 'modules/observability/main.tf';

/** Deliberate mistakes in which a setting refers to a missing or wrong resource. */
export const nameFaults: readonly Planted[] = [
  {
    kind: 'a misspelled dead-letter topic',
    edits: [{ file: 'environment.tf', from: '-dead-letter"', to: '-deadletter"' }],
    foundBy: 'rules',
    says: /DEAD_LETTER_TOPIC names \S+-deadletter, which is not there/,
  },
  {
    kind: 'tasks routed to the wrong App Engine service',
    deployment: 'usedProject',
    edits: [
      {
        file: 'modules/delay/main.tf',
        from: 'service = app_engine_routing_override.value',
        to: 'service = "default"',
      },
    ],
    foundBy: 'rules',
    says: /its tasks go to the service default; deployed is release/,
  },
  {
    kind: 'collections without their prefix',
    deployment: 'usedProject',
    edits: [
      {
        file: 'modules/firestore/main.tf',
        from: `collection = "\${var.collection_prefix}\${each.value.collectionGroup}"\n  field`,
        to: 'collection = each.value.collectionGroup\n  field',
      },
    ],
    foundBy: 'rules',
    says: /no google_firestore_field with ttl_config for shop-ptk-dedup/,
  },
  {
    kind: 'a cache that is called without TLS',
    deployment: 'usedProject',
    edits: [{ file: 'modules/cache/main.tf', from: '? "rediss"', to: '? "redis"' }],
    foundBy: 'rules',
    says: /REDIS_URL begins with redis:; \S+ takes rediss:/,
  },
  {
    kind: 'an alert on an unknown metric',
    edits: [
      {
        file: alertModule,
        from: 'subscription/num_undelivered_messages',
        to: 'subscription/num_undelivered_letters',
      },
    ],
    foundBy: 'rules',
    says: /num_undelivered_letters is no metric that is built in/,
  },
  {
    kind: 'a cache that fills up unseen',
    deployment: 'usedProject',
    edits: [
      {
        file: 'main.tf',
        from: 'cache                     = local.uses_cache ?',
        to: 'cache                     = !local.uses_cache ?',
      },
    ],
    foundBy: 'rules',
    says: /google_redis_instance\S+: no alert is on its redis\.googleapis\.com\/stats\/memory\/usage_ratio/,
  },
  {
    kind: 'a cache by the name that Cloud Monitoring does not know',
    deployment: 'usedProject',
    edits: [
      {
        file: 'modules/cache/outputs.tf',
        from: 'google_redis_instance.this[0].id',
        to: 'google_redis_instance.this[0].name',
      },
    ],
    foundBy: 'rules',
    says: /there is no redis_instance ptk-dedup/,
  },
  {
    kind: 'an alert that nothing can raise',
    deployment: 'usedProject',
    edits: [
      {
        file: alertModule,
        from: 'var.thresholds.cache_memory_percent / 100',
        to: 'var.thresholds.cache_memory_percent',
      },
    ],
    foundBy: 'rules',
    says: /threshold_value is 80; redis\.googleapis\.com\/stats\/memory\/usage_ratio ends at 1/,
  },
  {
    kind: 'an alert on lines that nobody writes',
    edits: [
      { file: alertModule, from: 'AND jsonPayload.message = (', to: 'AND jsonPayload.msg = (' },
    ],
    foundBy: 'rules',
    says: /no line that a deployable writes has jsonPayload\.msg/,
  },
  {
    kind: 'alerts without notification channels',
    deployment: 'usedProject',
    edits: [
      {
        file: alertModule,
        from: 'notification_channels = var.notification_channels',
        to: 'notification_channels = []',
      },
    ],
    foundBy: 'rules',
    says: /it does not tell projects\/\S+\/notificationChannels\/17/,
  },
];
