import type { Planted } from '../trees.ts';

const functionModule = 'modules/functions/main.tf';
const subscriptionModule = 'modules/subscription/main.tf';

/** What can be seen in the text, without Terraform. */
export const textFaults: readonly Planted[] = [
  {
    kind: 'a file that is no HCL',
    tree: 'terraform',
    edits: [{ file: 'outputs.tf', from: 'output "topics" {', to: 'output "topics" {{' }],
    tier: 'A',
    says: /^outputs\.tf: /,
  },
  {
    kind: 'an argument that there is not',
    tree: 'terraform',
    edits: [{ file: 'modules/topic/main.tf', from: '  labels  ', to: '  label   ' }],
    tier: 'A',
    says: /google_pubsub_topic\.this: label is no argument/,
  },
  {
    kind: 'a required argument is missing',
    tree: 'terraform',
    edits: [
      { file: subscriptionModule, from: '  topic                      = var.topic_id\n', to: '' },
    ],
    tier: 'A',
    says: /google_pubsub_subscription\.this: topic is required/,
  },
  {
    kind: 'a reference to nothing',
    tree: 'terraform',
    edits: [
      {
        file: subscriptionModule,
        from: '= module.dead_letter[0].topic.id',
        to: '= module.dead_letters[0].topic.id',
      },
    ],
    tier: 'A',
    says: /there is no module\.dead_letters/,
  },
  {
    kind: 'a value that the service sets',
    tree: 'terraform',
    edits: [
      {
        file: functionModule,
        from: `  account_id   = "\${var.name}-invoker"`,
        to: `  email        = "me@example.com"\n  account_id   = "\${var.name}-invoker"`,
      },
    ],
    tier: 'A',
    says: /email is set by the service/,
  },
  {
    kind: 'a number out of its range',
    tree: 'terraform',
    edits: [
      {
        file: 'modules/delay/main.tf',
        from: '= var.queues.max_dispatches_per_second',
        to: '= 501',
      },
    ],
    tier: 'A',
    says: /max_dispatches_per_second is 501; it must lie between 0 and 500/,
  },
  {
    kind: 'an environment name that the code does not know',
    tree: 'terraform',
    edits: [
      { file: 'environment.tf', from: 'DEAD_LETTER_TOPIC    =', to: 'DEADLETTER_TOPIC     =' },
    ],
    tier: 'A',
    says: /no deployable reads DEADLETTER_TOPIC/,
  },
  {
    kind: 'everybody may invoke',
    tree: 'terraform',
    edits: [
      {
        file: functionModule,
        from: '  member   = google_service_account.invoker.member',
        to: '  member   = "allUsers"',
      },
    ],
    tier: 'A',
    says: /allUsers/,
  },
  {
    kind: 'an editor of the project',
    tree: 'terraform',
    edits: [{ file: 'grants.tf', from: '"roles/datastore.user"', to: '"roles/editor"' }],
    tier: 'A',
    says: /roles\/editor/,
  },
  {
    kind: 'a provider without an end to its versions',
    tree: 'terraform',
    edits: [{ file: 'versions.tf', from: '">= 7.0.0, < 9.0.0"', to: '">= 7.0.0"' }],
    tier: 'A',
    says: /the version of google has no end/,
  },
  {
    kind: 'what only a later Terraform takes',
    tree: 'terraform',
    edits: [
      {
        file: 'variables.tf',
        from: 'var.functions.timeout_seconds <= 600',
        to: 'var.functions.timeout_seconds <= var.subscription.ack_deadline_seconds',
      },
    ],
    tier: 'A',
    says: /a validation of var\.functions reads another variable/,
  },
  {
    kind: 'a limit that no test shows',
    tree: 'terraform',
    edits: [
      { file: 'tests/rules.tftest.hcl', from: 'expect_failures = [check.retry_pace]', to: '' },
    ],
    tier: 'A',
    says: /check\.retry_pace has 1 conditions; the tests expect 0 failures/,
  },
  {
    kind: 'payloads that stay for ever',
    tree: 'terraform',
    edits: [
      {
        file: 'firestore.indexes.json',
        from: '"ptk-payloads", "fieldPath": "expireAt", "ttl": true',
        to: '"ptk-payloads", "fieldPath": "expireAt", "ttl": false',
      },
    ],
    tier: 'A',
    says: /no field of ptk-payloads has a TTL/,
  },
];
