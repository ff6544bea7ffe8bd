/** A permission that a call needs on a resource. */
export type Need = { readonly permission: string; readonly resource: string };

/** Lookups that IAM checks need, because a request does not name every resource that it affects. */
export type Lookups = { topicOf(subscription: string): string | undefined };

type Token = { readonly serviceAccountEmail: string } | null;
type Pushing = { readonly pushConfig: { readonly oidcToken?: Token } | null };
type Topic = { readonly name: string; readonly schemaSettings: { readonly schema: string } | null };
type Masked = { readonly updateMask: { readonly paths: readonly string[] } | null };
type Task = {
  readonly httpRequest?: { readonly oidcToken?: Token; readonly oauthToken?: Token };
  readonly appEngineHttpRequest?: object;
};
type Write = {
  readonly operation?: string;
  readonly currentDocument: { readonly conditionType?: string; readonly exists?: boolean } | null;
};

type Rule = (request: never, lookups: Lookups) => readonly Need[];

const firstSegments = (count: number) => (name: string) => name.split('/', count).join('/');
const projectOf = firstSegments(2);
const databaseOf = firstSegments(4);
const queueOf = firstSegments(6);

const need = (resource: string, ...permissions: string[]): Need[] =>
  permissions.map((permission) => ({ permission, resource }));

/**
 * Builds a rule that requires permissions on the resource named in a request field. If the field
 * holds a resource object, the object's `name` is used.
 */
const on =
  (field: string, scope: (name: string) => string, ...permissions: string[]) =>
  (request: object): Need[] => {
    const value: string | { readonly name: string } | null = Reflect.get(request, field);
    return need(scope(typeof value === 'string' ? value : (value?.name ?? '')), ...permissions);
  };
const itself = (name: string) => name;

/**
 * The permission needed to act as the service account that a push or task token names. The account
 * belongs to the project in its email address, or else to the project of the request.
 */
function actAs(token: Token | undefined, within: string): Need[] {
  const email = token?.serviceAccountEmail;
  if (!email) return [];
  const [, named, ofAppEngine] =
    /@([^.]+)\.iam\.gserviceaccount\.com$|^([^@]+)@appspot\.gserviceaccount\.com$/.exec(email) ??
    [];
  const project = named ?? ofAppEngine;
  return need(
    `${project ? `projects/${project}` : projectOf(within)}/serviceAccounts/${email}`,
    'iam.serviceAccounts.actAs',
  );
}

const attachSchema = (topic: Topic | null) =>
  topic?.schemaSettings ? need(topic.schemaSettings.schema, 'pubsub.schemas.attach') : [];
const changes = ({ updateMask }: Masked, field: string) =>
  updateMask?.paths.some((path) => path.split('.')[0] === field);
const consume = on('subscription', itself, 'pubsub.subscriptions.consume');
const pubsubPolicy =
  (verb: string) =>
  ({ resource }: { resource: string }) =>
    need(resource, `pubsub.${resource.split('/')[2] ?? 'topics'}.${verb}`);

const entities = (...verbs: string[]) => verbs.map((verb) => `datastore.entities.${verb}`);

function verbsOf({ operation, currentDocument }: Write): string[] {
  if (operation === 'delete') return ['delete'];
  if (operation === 'verify') return ['get'];
  if (!currentDocument?.conditionType) return ['create', 'update'];
  return currentDocument.conditionType === 'exists' && !currentDocument.exists
    ? ['create']
    : ['update'];
}

const writing = ({ database, writes }: { database: string; writes: readonly Write[] }) =>
  need(
    database,
    ...(writes.length === 0
      ? ['datastore.databases.get']
      : entities(...new Set(writes.flatMap(verbsOf)))),
  );
const querying = on('parent', databaseOf, ...entities('get', 'list'));

const viewing = (field: string, permission: string) => (request: { responseView: string }) =>
  on(
    field,
    queueOf,
    permission,
    ...(request.responseView === 'FULL' ? ['cloudtasks.tasks.fullView'] : []),
  )(request);

const none = () => [];

/**
 * The permissions that each method requires, by `Service.Method`. Firestore permissions are checked
 * on the database, and task permissions on the queue.
 */
export const methodRules: Readonly<Record<string, Rule>> = {
  'Publisher.CreateTopic': (topic: Topic) => [
    ...need(projectOf(topic.name), 'pubsub.topics.create'),
    ...attachSchema(topic),
  ],
  'Publisher.UpdateTopic': (request: { topic: Topic | null } & Masked) => [
    ...on('topic', itself, 'pubsub.topics.update')(request),
    ...(changes(request, 'schema_settings') ? attachSchema(request.topic) : []),
  ],
  'Publisher.Publish': on('topic', itself, 'pubsub.topics.publish'),
  'Publisher.GetTopic': on('topic', itself, 'pubsub.topics.get'),
  'Publisher.ListTopics': on('project', itself, 'pubsub.topics.list'),
  'Publisher.ListTopicSubscriptions': on('topic', itself, 'pubsub.topics.get'),
  'Publisher.ListTopicSnapshots': on('topic', itself, 'pubsub.topics.get'),
  'Publisher.DeleteTopic': on('topic', itself, 'pubsub.topics.delete'),
  'Publisher.DetachSubscription': ({ subscription }: { subscription: string }, { topicOf }) =>
    need(topicOf(subscription) ?? projectOf(subscription), 'pubsub.topics.detachSubscription'),

  'Subscriber.CreateSubscription': ({
    name,
    topic,
    pushConfig,
  }: { name: string; topic: string } & Pushing) => [
    ...need(projectOf(name), 'pubsub.subscriptions.create'),
    ...need(topic, 'pubsub.topics.attachSubscription'),
    ...actAs(pushConfig?.oidcToken, name),
  ],
  'Subscriber.GetSubscription': on('subscription', itself, 'pubsub.subscriptions.get'),
  'Subscriber.UpdateSubscription': (
    request: { subscription: ({ name: string } & Pushing) | null } & Masked,
  ) => [
    ...on('subscription', itself, 'pubsub.subscriptions.update')(request),
    ...(changes(request, 'push_config')
      ? actAs(request.subscription?.pushConfig?.oidcToken, request.subscription?.name ?? '')
      : []),
  ],
  'Subscriber.ListSubscriptions': on('project', itself, 'pubsub.subscriptions.list'),
  'Subscriber.DeleteSubscription': on('subscription', itself, 'pubsub.subscriptions.delete'),
  'Subscriber.ModifyPushConfig': ({
    subscription,
    pushConfig,
  }: { subscription: string } & Pushing) => [
    ...need(subscription, 'pubsub.subscriptions.update'),
    ...actAs(pushConfig?.oidcToken, subscription),
  ],
  'Subscriber.ModifyAckDeadline': consume,
  'Subscriber.Acknowledge': consume,
  'Subscriber.Pull': consume,
  'Subscriber.StreamingPull': consume,
  'Subscriber.Seek': (request: { snapshot?: string }) => [
    ...consume(request),
    ...(request.snapshot ? need(request.snapshot, 'pubsub.snapshots.seek') : []),
  ],
  'Subscriber.GetSnapshot': on('snapshot', itself, 'pubsub.snapshots.get'),
  'Subscriber.ListSnapshots': on('project', itself, 'pubsub.snapshots.list'),
  'Subscriber.CreateSnapshot': (request: object) => [
    ...on('name', projectOf, 'pubsub.snapshots.create')(request),
    ...consume(request),
  ],
  'Subscriber.UpdateSnapshot': on('snapshot', itself, 'pubsub.snapshots.update'),
  'Subscriber.DeleteSnapshot': on('snapshot', itself, 'pubsub.snapshots.delete'),

  'SchemaService.CreateSchema': on('parent', itself, 'pubsub.schemas.create'),
  'SchemaService.GetSchema': on('name', withoutRevision, 'pubsub.schemas.get'),
  'SchemaService.ListSchemas': on('parent', itself, 'pubsub.schemas.list'),
  'SchemaService.ListSchemaRevisions': on('name', withoutRevision, 'pubsub.schemas.listRevisions'),
  'SchemaService.CommitSchema': on('name', withoutRevision, 'pubsub.schemas.commit'),
  'SchemaService.RollbackSchema': on('name', withoutRevision, 'pubsub.schemas.rollback'),
  'SchemaService.DeleteSchemaRevision': on('name', withoutRevision, 'pubsub.schemas.delete'),
  'SchemaService.DeleteSchema': on('name', withoutRevision, 'pubsub.schemas.delete'),
  'SchemaService.ValidateSchema': on('parent', itself, 'pubsub.schemas.validate'),
  'SchemaService.ValidateMessage': on('parent', itself, 'pubsub.schemas.validate'),

  'IAMPolicy.GetIamPolicy': pubsubPolicy('getIamPolicy'),
  'IAMPolicy.SetIamPolicy': pubsubPolicy('setIamPolicy'),
  'IAMPolicy.TestIamPermissions': none,

  'Firestore.GetDocument': on('name', databaseOf, ...entities('get')),
  'Firestore.BatchGetDocuments': on('database', databaseOf, ...entities('get')),
  'Firestore.ListDocuments': querying,
  'Firestore.RunQuery': querying,
  'Firestore.RunAggregationQuery': querying,
  'Firestore.PartitionQuery': querying,
  'Firestore.ListCollectionIds': on('parent', databaseOf, ...entities('list')),
  'Firestore.Listen': ({
    database,
    addTarget,
  }: {
    database: string;
    addTarget?: { query?: object };
  }) =>
    addTarget
      ? need(database, ...(addTarget.query ? entities('get', 'list') : entities('get')))
      : [],
  'Firestore.CreateDocument': on('parent', databaseOf, ...entities('create')),
  'Firestore.UpdateDocument': on('document', databaseOf, ...entities('update')),
  'Firestore.DeleteDocument': on('name', databaseOf, ...entities('delete')),
  'Firestore.BeginTransaction': on('database', databaseOf, 'datastore.databases.get'),
  'Firestore.Rollback': on('database', databaseOf, 'datastore.databases.get'),
  'Firestore.Commit': writing,
  'Firestore.BatchWrite': writing,
  'Firestore.Write': writing,

  'FirestoreAdmin.GetDatabase': on('name', databaseOf, 'datastore.databases.getMetadata'),
  'FirestoreAdmin.ListDatabases': on('parent', projectOf, 'datastore.databases.list'),
  'FirestoreAdmin.ListIndexes': on('parent', databaseOf, 'datastore.indexes.list'),
  'FirestoreAdmin.GetIndex': on('name', databaseOf, 'datastore.indexes.get'),
  'FirestoreAdmin.ListFields': on('parent', databaseOf, 'datastore.indexes.list'),
  'FirestoreAdmin.GetField': on('name', databaseOf, 'datastore.indexes.get'),
  'FirestoreAdmin.CreateIndex': on('parent', databaseOf, 'datastore.indexes.create'),
  'FirestoreAdmin.DeleteIndex': on('name', databaseOf, 'datastore.indexes.delete'),
  'FirestoreAdmin.UpdateField': on('field', databaseOf, 'datastore.indexes.update'),
  'Projects.TestIamPermissions': none,

  'CloudTasks.ListQueues': on('parent', projectOf, 'cloudtasks.queues.list'),
  'CloudTasks.GetQueue': on('name', queueOf, 'cloudtasks.queues.get'),
  'CloudTasks.CreateQueue': on('parent', projectOf, 'cloudtasks.queues.create'),
  'CloudTasks.UpdateQueue': on('queue', queueOf, 'cloudtasks.queues.update'),
  'CloudTasks.DeleteQueue': on('name', queueOf, 'cloudtasks.queues.delete'),
  'CloudTasks.PurgeQueue': on('name', queueOf, 'cloudtasks.queues.purge'),
  'CloudTasks.PauseQueue': on('name', queueOf, 'cloudtasks.queues.pause'),
  'CloudTasks.ResumeQueue': on('name', queueOf, 'cloudtasks.queues.resume'),
  'CloudTasks.GetIamPolicy': on('resource', queueOf, 'cloudtasks.queues.getIamPolicy'),
  'CloudTasks.SetIamPolicy': on('resource', queueOf, 'cloudtasks.queues.setIamPolicy'),
  'CloudTasks.TestIamPermissions': none,
  'CloudTasks.ListTasks': viewing('parent', 'cloudtasks.tasks.list'),
  'CloudTasks.GetTask': viewing('name', 'cloudtasks.tasks.get'),
  'CloudTasks.CreateTask': (request: {
    parent: string;
    task: Task | null;
    responseView: string;
  }) => {
    const { httpRequest, appEngineHttpRequest } = request.task ?? {};
    return [
      ...viewing('parent', 'cloudtasks.tasks.create')(request),
      ...actAs(httpRequest?.oidcToken ?? httpRequest?.oauthToken, request.parent),
      ...(appEngineHttpRequest
        ? need(projectOf(request.parent), 'appengine.applications.get')
        : []),
    ];
  },
  'CloudTasks.DeleteTask': on('name', queueOf, 'cloudtasks.tasks.delete'),
  'CloudTasks.RunTask': viewing('name', 'cloudtasks.tasks.run'),
};

function withoutRevision(schema: string): string {
  return schema.replace(/@.*/, '');
}
