import type { Planted } from './fault.ts';

const functionModule = 'modules/functions/main.tf';
const subscriptionModule = 'modules/subscription/main.tf';

/**
 * Deliberate mistakes in IAM grants, enabled APIs and their order of creation, which the checks
 * must find.
 */
export const accessFaults: readonly Planted[] = [
  {
    kind: 'pushes whose tokens the service agent may not sign',
    edits: [
      {
        file: 'grants.tf',
        from: '"roles/iam.serviceAccountTokenCreator"',
        to: '"roles/iam.serviceAccountViewer"',
      },
    ],
    foundBy: 'rules',
    says: /created before the agent has roles\/iam\.serviceAccountTokenCreator on ptk-dedup-invoker@/,
  },
  {
    kind: 'tasks of an account that may not publish to a target',
    deployment: 'handlerLess',
    edits: [
      {
        file: 'grants.tf',
        from: 'release = concat(local.delay_topics,',
        to: 'release = concat([local.topics.final],',
      },
    ],
    foundBy: 'rules',
    says: /ptk-release@\S+, as which its tasks publish, has no roles\/pubsub\.publisher on \S+\/reminders/,
  },
  {
    kind: 'tasks with an account that the delay function may not use',
    deployment: 'handlerLess',
    edits: [
      {
        file: 'modules/delay/main.tf',
        from: '"roles/iam.serviceAccountUser"',
        to: '"roles/iam.serviceAccountViewer"',
      },
    ],
    foundBy: 'rules',
    says: /ptk-delay@\S+ has no roles\/iam\.serviceAccountUser on ptk-release@/,
  },
  {
    kind: 'functions that their builder may not read',
    edits: [
      {
        file: 'modules/sources/main.tf',
        from: '/buckets/gcf-v2-sources-',
        to: '/buckets/gcf-sources-',
      },
    ],
    foundBy: 'rules',
    says: /ptk-builder@\S+ has no roles\/storage\.objectViewer on the buckets gcf-v2-sources-/,
  },
  {
    kind: 'a build of App Engine that may only read its staging bucket',
    edits: [
      {
        file: 'modules/delay/main.tf',
        from: '"roles/storage.admin"',
        to: '"roles/storage.objectViewer"',
      },
    ],
    foundBy: 'rules',
    says: /my-project-1@appspot\.gserviceaccount\.com has no roles\/storage\.admin on staging\./,
  },
  {
    kind: 'no grant on the dead-letter topic',
    edits: [
      {
        file: subscriptionModule,
        from: '  topic   = module.dead_letter[0].topic.name\n  role    = "roles/pubsub.publisher"\n  member  = var.pubsub_agent',
        to: '  topic   = module.dead_letter[0].topic.name\n  role    = "roles/pubsub.viewer"\n  member  = var.pubsub_agent',
      },
    ],
    foundBy: 'rules',
    says: /the Pub\/Sub agent has no roles\/pubsub\.publisher on /,
  },
  {
    kind: 'the pushing account may not invoke',
    edits: [{ file: functionModule, from: '"roles/run.invoker"', to: '"roles/run.viewer"' }],
    foundBy: 'rules',
    says: /has no roles\/run\.invoker on/,
  },
  {
    kind: 'a grant on the wrong database',
    edits: [{ file: 'grants.tf', from: '{var.firestore.name}', to: '{var.name_prefix}' }],
    foundBy: 'rules',
    says: /ptk-fifo@\S+ has no roles\/datastore\.user on \S+\/databases\/pubsub-toolkit/,
  },
  {
    kind: 'a release service that may not create tasks',
    edits: [
      {
        file: 'modules/delay/main.tf',
        from: 'delay = var.enqueuer, release = var.release.member',
        to: 'delay = var.enqueuer',
      },
    ],
    foundBy: 'rules',
    says: /ptk-release@\S+ has no roles\/cloudtasks\.enqueuer on /,
  },
  {
    kind: 'a function that is made before its grants',
    edits: [
      { file: 'deployables.tf', from: '    google_project_iam_member.datastore_user,\n', to: '' },
      // Each function also depends on the function that publishes delayed messages, because that
      // function's URL is among its settings.
      {
        file: 'deployables.tf',
        from: 'module.services, google_project_iam_member.datastore_user, ',
        to: 'module.services, ',
      },
    ],
    foundBy: 'apply',
    says: /it does not wait for google_project_iam_member\.datastore_user/,
  },
  {
    kind: 'an API that nobody enables',
    edits: [{ file: 'main.tf', from: '["cloudtasks.googleapis.com"]', to: '[]' }],
    foundBy: 'rules',
    says: /google_cloud_tasks_queue\S+: nobody enables cloudtasks\.googleapis\.com/,
  },
  {
    kind: 'an API that is enabled at the same time',
    edits: [
      {
        file: 'main.tf',
        from: '  retention_seconds = each.value.retention_seconds\n\n  depends_on = [module.services]',
        to: '  retention_seconds = each.value.retention_seconds',
      },
    ],
    foundBy: 'apply',
    // Timing decides whether the provider rejects the apply or a rule finds the fault.
    says: /403: pubsub\.googleapis\.com has not been used|does not wait for pubsub\.googleapis\.com/,
  },
];
