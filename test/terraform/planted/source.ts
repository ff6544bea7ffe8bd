import type { Planted } from './fault.ts';

const functionModule = 'modules/functions/main.tf';
const subscriptionModule = 'modules/subscription/main.tf';

/** Deliberate mistakes in the Terraform source that do not depend on any variable. */
export const sourceFaults: readonly Planted[] = [
  {
    kind: 'a syntax error',
    edits: [{ file: 'outputs.tf', from: 'output "topics" {', to: 'output "topics" {{' }],
    foundBy: 'validate',
    says: /definition required\s+on outputs\.tf/,
  },
  {
    kind: 'an unknown argument',
    edits: [{ file: 'modules/topic/main.tf', from: '  labels  ', to: '  label   ' }],
    foundBy: 'validate',
    says: /An argument named "label" is not expected/,
  },
  {
    kind: 'a required argument is missing',
    edits: [
      { file: subscriptionModule, from: '  topic                      = var.topic_id\n', to: '' },
    ],
    foundBy: 'validate',
    says: /The argument "topic" is required/,
  },
  {
    kind: 'a reference to an undeclared module',
    edits: [
      {
        file: subscriptionModule,
        from: '= module.dead_letter[0].topic.id',
        to: '= module.dead_letters[0].topic.id',
      },
    ],
    foundBy: 'validate',
    says: /No module call named "dead_letters"/,
  },
  {
    kind: 'a value for a read-only attribute',
    edits: [
      {
        file: functionModule,
        from: `  account_id   = "\${var.name}-invoker"`,
        to: `  email        = "me@example.com"\n  account_id   = "\${var.name}-invoker"`,
      },
    ],
    foundBy: 'validate',
    says: /Can't configure a value for "email"/,
  },
  {
    kind: 'a number out of its range',
    edits: [
      {
        file: 'modules/delay/main.tf',
        from: '= var.queues.max_dispatches_per_second',
        to: '= 501',
      },
    ],
    foundBy: 'plan',
    says: /max_dispatches_per_second is 501; it must lie between 0 and 500/,
  },
  {
    kind: 'an environment name that the code does not know',
    edits: [
      { file: 'environment.tf', from: 'DEAD_LETTER_TOPIC    =', to: 'DEADLETTER_TOPIC     =' },
    ],
    foundBy: 'lint',
    says: /no deployable reads DEADLETTER_TOPIC/,
  },
  {
    kind: 'everybody may invoke',
    edits: [
      {
        file: functionModule,
        from: '  member   = google_service_account.invoker.member',
        to: '  member   = "allUsers"',
      },
    ],
    foundBy: 'lint',
    says: /allUsers/,
  },
  {
    kind: 'an editor of the project',
    edits: [{ file: 'grants.tf', from: '"roles/datastore.user"', to: '"roles/editor"' }],
    foundBy: 'lint',
    says: /roles\/editor/,
  },
  {
    kind: 'a provider version without an upper bound',
    edits: [{ file: 'versions.tf', from: '">= 7.33.0, < 9.0.0"', to: '">= 7.0.0"' }],
    foundBy: 'lint',
    says: /the version of google has no end/,
  },
  {
    kind: 'syntax that needs a later Terraform',
    edits: [
      {
        file: 'variables.tf',
        from: 'var.functions.max_instances <= 1000',
        to: 'var.functions.max_instances <= var.subscription.ack_deadline_seconds',
      },
    ],
    foundBy: 'lint',
    says: /a validation of var\.functions reads another variable/,
  },
  {
    kind: 'a limit that no test shows',
    edits: [
      {
        file: 'tests/routes.tftest.hcl',
        from: 'expect_failures = [terraform_data.removed_routes]',
        to: '',
      },
    ],
    foundBy: 'lint',
    says: /removed_routes has 1 conditions; the tests expect 0 failures/,
  },
  {
    kind: 'payloads without a TTL policy',
    edits: [
      {
        file: 'firestore.indexes.json',
        from: '"ptk-payloads", "fieldPath": "expireAt", "ttl": true',
        to: '"ptk-payloads", "fieldPath": "expireAt", "ttl": false',
      },
    ],
    foundBy: 'lint',
    says: /no field of ptk-payloads has a TTL/,
  },
];
