const of = (kind: string, verbs: string): string[] =>
  verbs.split(' ').map((verb) => `${kind}.${verb}`);

const readProject = ['resourcemanager.projects.get'];
const readApp = ['appengine.applications.get'];
const actAs = ['iam.serviceAccounts.actAs'];

const pubsubViewer = [
  ...['topics', 'subscriptions', 'snapshots'].flatMap((kind) => of(`pubsub.${kind}`, 'get list')),
  ...of('pubsub.schemas', 'get list listRevisions validate'),
  ...readProject,
];
const pubsubEditor = [
  ...pubsubViewer,
  ...of('pubsub.topics', 'create update delete publish attachSubscription detachSubscription'),
  ...of('pubsub.subscriptions', 'create update delete consume'),
  ...of('pubsub.snapshots', 'create update delete seek'),
  ...of('pubsub.schemas', 'create commit rollback delete attach'),
];
const pubsubPolicies = ['topics', 'subscriptions', 'snapshots', 'schemas'].flatMap((kind) =>
  of(`pubsub.${kind}`, 'getIamPolicy setIamPolicy'),
);

/**
 * Google has renamed `datastore.indexes` to `datastore.schemas`. The emulator's calls still check
 * the old name, so roles have both.
 */
const onIndexes = (verbs: string): string[] => [
  ...of('datastore.schemas', verbs),
  ...of('datastore.indexes', verbs),
];

const datastoreReads = [
  ...of('datastore.databases', 'get getMetadata list'),
  ...of('datastore.entities', 'get list'),
  ...onIndexes('list'),
  ...readApp,
  ...readProject,
];
const datastoreViewer = [...datastoreReads, ...onIndexes('get')];
const datastoreUser = [
  ...datastoreReads,
  ...of('datastore.entities', 'allocateIds create update delete'),
];
const indexAdmin = [...onIndexes('get list create update delete'), ...readApp, ...readProject];

const tasksViewer = [
  ...of('cloudtasks.queues', 'get list'),
  ...of('cloudtasks.tasks', 'get list fullView'),
  ...readProject,
];
const queueChanges = of('cloudtasks.queues', 'create update delete pause resume purge');
const queuePolicies = of('cloudtasks.queues', 'getIamPolicy setIamPolicy');
const tasksEditor = [
  ...tasksViewer,
  ...queueChanges,
  ...of('cloudtasks.tasks', 'create delete run'),
];

const editor = [
  ...pubsubEditor,
  ...datastoreViewer,
  ...datastoreUser,
  ...indexAdmin,
  ...tasksEditor,
  ...actAs,
];

const predefined = {
  viewer: [...pubsubViewer, ...datastoreViewer, ...tasksViewer],
  editor,
  owner: [
    ...editor,
    ...pubsubPolicies,
    ...queuePolicies,
    ...of('datastore.databases', 'create update delete'),
  ],
  'pubsub.publisher': ['pubsub.topics.publish'],
  'pubsub.subscriber': [
    'pubsub.subscriptions.consume',
    'pubsub.topics.attachSubscription',
    'pubsub.snapshots.seek',
  ],
  'pubsub.viewer': pubsubViewer,
  'pubsub.editor': pubsubEditor,
  'pubsub.admin': [...pubsubEditor, ...pubsubPolicies],
  'datastore.viewer': datastoreViewer,
  'datastore.user': datastoreUser,
  'datastore.indexAdmin': indexAdmin,
  'datastore.owner': [
    ...datastoreUser,
    ...indexAdmin,
    ...of('datastore.databases', 'create update delete'),
  ],
  'cloudtasks.enqueuer': [...of('cloudtasks.tasks', 'create fullView'), ...readProject],
  'cloudtasks.taskDeleter': ['cloudtasks.tasks.delete', ...readProject],
  'cloudtasks.taskRunner': [...of('cloudtasks.tasks', 'run fullView'), ...readProject],
  'cloudtasks.viewer': tasksViewer,
  'cloudtasks.queueAdmin': [
    ...of('cloudtasks.queues', 'get list'),
    ...queueChanges,
    ...queuePolicies,
    ...readProject,
  ],
  'cloudtasks.admin': [...tasksEditor, ...queuePolicies],
  'iam.serviceAccountUser': [...actAs, ...readProject],
  'appengine.appViewer': [...readApp, ...readProject],
  'appengine.appAdmin': [...readApp, ...readProject],
};

/**
 * Google's predefined roles, cut down to the permissions that bear on the emulator's three
 * services.
 */
export const rolePermissions: ReadonlyMap<string, ReadonlySet<string>> = new Map(
  Object.entries(predefined).map(([name, permissions]) => [`roles/${name}`, new Set(permissions)]),
);
