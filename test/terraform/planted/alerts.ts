import type { Planted } from './fault.ts';

const observability = 'modules/observability/main.tf';

/** Deliberate mistakes in alerts, which the checks must find. */
export const alertFaults: readonly Planted[] = [
  {
    kind: 'an alert that names a command which does not run',
    edits: [{ file: observability, from: ' --as accept-new",', to: '",' }],
    foundBy: 'rules',
    says: /pubsub-toolkit redrive --subscription \S+: --as is missing/,
  },
  {
    kind: 'an alert that recommends a redrive without a warning',
    edits: [{ file: observability, from: 'All subscribers of', to: 'Some subscribers of' }],
    foundBy: 'rules',
    says: /its advice repeats messages in other subscribers/,
  },
  {
    kind: 'tasks that publish by themselves and fail unseen',
    deployment: 'handlerLess',
    edits: [
      {
        file: observability,
        from: 'if length(local.releases) == 0',
        to: 'if length(local.releases) > 0',
      },
    ],
    foundBy: 'rules',
    says: /google_cloud_tasks_queue\S+: no alert tells that its tasks fail/,
  },
  {
    kind: 'a queue that is paused unseen',
    deployment: 'handlerLess',
    edits: [{ file: observability, from: '"PauseQueue", ', to: '' }],
    foundBy: 'rules',
    says: /google_cloud_tasks_queue\S+: no alert tells that it is paused/,
  },
  {
    kind: 'a queue that is purged unseen',
    edits: [{ file: observability, from: '"PurgeQueue", ', to: '' }],
    foundBy: 'rules',
    says: /google_cloud_tasks_queue\S+: no alert tells that it is purged/,
  },
];
