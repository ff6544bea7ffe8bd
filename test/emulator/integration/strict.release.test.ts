import { Firestore } from '@google-cloud/firestore';
import { PubSub, v1 } from '@google-cloud/pubsub';
import grpc from '@grpc/grpc-js';
import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { startEmulator } from '../../../src/console/emulator.ts';
import { type ProtoMethod, rpcNameOf, status } from '../../../src/emulator/core/grpc.ts';
import { methodRules } from '../../../src/emulator/core/methods.ts';
import type { Grant } from '../../../src/emulator/iam/grants.ts';
import { rolePermissions } from '../../../src/emulator/iam/roles.ts';
import type { Emulator, EmulatorOptions } from '../../../src/emulator/server.ts';
import { cloudTasksClient } from '../../../src/entry/tasks.ts';

const projectId = 'shop';
const topic = 'projects/shop/topics/orders';
const subscription = 'projects/shop/subscriptions/billing';
const database = 'projects/shop/databases/(default)';
const location = 'projects/shop/locations/here';
const queue = `${location}/queues/later`;
const email = 'app@shop.iam.gserviceaccount.com';
const pusher = 'push@shop.iam.gserviceaccount.com';
const messages = [{ data: Buffer.from('hello') }];
const denied = { code: status.PERMISSION_DENIED };

const closers: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

function clientsOf(env: Emulator['env']) {
  const port = Number(env.PUBSUB_EMULATOR_HOST?.split(':')[1]);
  const settings = {
    servicePath: '127.0.0.1',
    port,
    sslCreds: grpc.credentials.createInsecure(),
    projectId,
  };
  const [publisher, subscriber] = [
    new v1.PublisherClient(settings),
    new v1.SubscriberClient(settings),
  ];
  const pubsub = new PubSub({ projectId, apiEndpoint: `127.0.0.1:${port}` });
  const db = new Firestore({ projectId, host: env.FIRESTORE_EMULATOR_HOST ?? '', ssl: false });
  const tasks = cloudTasksClient(projectId, env.CLOUD_TASKS_EMULATOR_HOST);
  closers.push(() =>
    Promise.all([
      publisher.close(),
      subscriber.close(),
      pubsub.close(),
      db.terminate(),
      tasks.close(),
    ]),
  );
  return { publisher, subscriber, pubsub, db, tasks, env };
}

async function start(options: EmulatorOptions = {}) {
  const emulator = await startEmulator({ strict: true, ...options });
  closers.push(emulator.close);
  const owner = clientsOf(emulator.env);
  await owner.publisher.createTopic({ name: topic });
  await owner.subscriber.createSubscription({ name: subscription, topic });
  await owner.tasks.createQueue({ parent: location, queue: { name: queue } });
  const as = async (...grants: Grant[]) => clientsOf((await emulator.account(email, grants)).env);
  return { emulator, owner, as };
}

const post = (address: string | undefined, path: string, body: object, headers = {}) =>
  fetch(`http://${address}${path}`, {
    method: 'POST',
    body: JSON.stringify(body),
    headers: { 'content-type': 'application/json', ...headers },
  });

function methodsOf(emulator: Emulator) {
  const methods: { readonly method: ProtoMethod; readonly address: string }[] = [];
  for (const { register, address } of [emulator.pubsub, emulator.firestore, emulator.tasks])
    register({
      addService: (service) =>
        void methods.push(
          ...Object.values(service).map((method) => ({ method: method as ProtoMethod, address })),
        ),
    });
  return methods;
}

/** The status of a call with one empty request. */
function statusOf(address: string, { path }: ProtoMethod): Promise<number> {
  const client = new grpc.Client(address, grpc.credentials.createInsecure());
  onTestFinished(() => client.close());
  const same = (bytes: Buffer) => bytes;
  const call = client.makeServerStreamRequest(path, same, same, Buffer.alloc(0));
  return new Promise((resolve) =>
    call
      .on('error', () => {})
      .on('status', ({ code }) => resolve(code))
      .resume(),
  );
}

describe('the tables', () => {
  test('every method that the emulator implements has a rule', async () => {
    const { emulator } = await start();
    const missing: string[] = [];
    for (const { method, address } of methodsOf(emulator))
      if (
        !methodRules[rpcNameOf(method)] &&
        (await statusOf(address, method)) !== status.UNIMPLEMENTED
      )
        missing.push(method.path);
    expect(missing).toEqual([]);
  });

  test('an account without grants is refused every method but the test of permissions', async () => {
    const { emulator } = await start();
    const { env } = await emulator.account(email);
    const variableOf = (address: string) =>
      Object.keys(env).find((name) => emulator.env[name] === address) ?? '';
    const passed: string[] = [];
    for (const { method, address } of methodsOf(emulator)) {
      const code = await statusOf(env[variableOf(address)] ?? '', method);
      if (code !== status.PERMISSION_DENIED && code !== status.UNIMPLEMENTED)
        passed.push(rpcNameOf(method));
    }
    // Only Listen succeeds without permissions, because an empty request watches nothing. A test
    // below covers a Listen request with a target.
    expect(passed.filter((rpc) => !rpc.endsWith('.TestIamPermissions'))).toEqual([
      'Firestore.Listen',
    ]);
    const lacked = emulator.permissionsDenied().map(({ permission }) => permission);
    expect(
      lacked.filter((permission) => !rolePermissions.get('roles/owner')?.has(permission)),
    ).toEqual([]);
  });
});

describe('Pub/Sub', () => {
  test('a grant on one topic allows no other, and a refusal has Google’s words and an ErrorInfo', async () => {
    const { emulator, as } = await start();
    const { publisher } = await as({ role: 'roles/pubsub.publisher', on: topic });
    await publisher.publish({ topic, messages });
    const other = `${topic}-2`;
    await expect(publisher.publish({ topic: other, messages })).rejects.toMatchObject({
      ...denied,
      details: expect.stringMatching(/^User not authorized to perform this action\./),
      reason: 'IAM_PERMISSION_DENIED',
      errorInfoMetadata: { permission: 'pubsub.topics.publish', resource: other },
    });
    expect(emulator.pubsub.backlog(subscription)).toBe(1);
    const use = { account: email, permission: 'pubsub.topics.publish' };
    expect(emulator.permissionsUsed().filter(({ account }) => account === email)).toEqual([
      { ...use, resource: topic },
    ]);
    expect(emulator.permissionsUsed()).toContainEqual({
      account: 'owner',
      permission: 'pubsub.topics.create',
      resource: 'projects/shop',
    });
    expect(emulator.permissionsDenied()).toEqual([{ ...use, resource: other }]);
  });

  test('a grant on a project holds in that project alone, and new grants replace the old', async () => {
    const { emulator, as } = await start();
    const { publisher } = await as({ role: 'roles/pubsub.publisher', on: 'projects/sho' });
    await expect(publisher.publish({ topic, messages })).rejects.toMatchObject(denied);
    await emulator.account(email, [{ role: 'roles/pubsub.publisher', on: 'projects/shop' }]);
    await emulator.account(email);
    await publisher.publish({ topic, messages });
    await emulator.account(email, [
      { role: 'projects/shop/roles/looker', permissions: ['pubsub.topics.get'] },
    ]);
    await publisher.getTopic({ topic });
    await expect(publisher.publish({ topic, messages })).rejects.toMatchObject(denied);
  });

  test('the bindings of a policy count, except those with a condition, and testIamPermissions says so', async () => {
    const { owner, as } = await start();
    const { publisher, pubsub } = await as();
    const members = [`serviceAccount:${email}`];
    const bindings = [
      { role: 'roles/pubsub.publisher', members },
      { role: 'roles/pubsub.viewer', members, condition: { expression: 'false' } },
    ];
    await owner.pubsub.topic(topic).iam.setPolicy({ version: 3, bindings });
    await publisher.publish({ topic, messages });
    const asked = ['pubsub.topics.publish', 'pubsub.topics.get'];
    expect((await pubsub.topic(topic).iam.testPermissions(asked))[1].permissions).toEqual([
      'pubsub.topics.publish',
    ]);
    expect((await owner.pubsub.topic(topic).iam.testPermissions(asked))[1].permissions).toEqual(
      asked,
    );
    expect(
      (
        await pubsub
          .subscription(subscription)
          .iam.testPermissions(['pubsub.subscriptions.consume'])
      )[1].permissions,
    ).toEqual([]);
    await expect(pubsub.topic(topic).iam.setPolicy({ bindings: [] })).rejects.toMatchObject(denied);
  });

  test('a streaming pull is refused before it gets a message, and ends at its next request once the grant is gone', async () => {
    const { emulator, owner, as } = await start();
    await owner.publisher.publish({ topic, messages });
    const { subscriber } = await as({ role: 'roles/pubsub.subscriber', on: `${subscription}-2` });
    const open = () => {
      const stream = subscriber.streamingPull();
      stream.write({ subscription, streamAckDeadlineSeconds: 60 });
      return { stream, ended: new Promise((resolve) => stream.on('error', resolve)) };
    };
    expect(await open().ended).toMatchObject(denied);
    expect(emulator.pubsub.usage().deliveries).toBe(0);
    await emulator.account(email, [{ role: 'roles/pubsub.subscriber', on: subscription }]);
    const { stream, ended } = open();
    const ackId = await new Promise((resolve) =>
      stream.on('data', ({ receivedMessages: [first] }) => first && resolve(first.ackId)),
    );
    await emulator.account(email, []);
    stream.write({ ackIds: [ackId] });
    expect(await ended).toMatchObject({
      ...denied,
      details: expect.stringContaining(subscription),
    });
    expect(emulator.pubsub.backlog(subscription)).toBe(1);
    expect(emulator.pubsub.openStreams()).toEqual([]);
  });

  test('a push subscription needs the topic and the account of its token too', async () => {
    const { emulator, as } = await start();
    const { subscriber } = await as({ role: 'roles/pubsub.editor', on: 'projects/other' });
    const pushConfig = {
      pushEndpoint: 'http://127.0.0.1:9/',
      oidcToken: { serviceAccountEmail: pusher },
    };
    const create = () =>
      subscriber.createSubscription({
        name: 'projects/other/subscriptions/pushed',
        topic,
        pushConfig,
      });
    await expect(create()).rejects.toMatchObject(denied);
    expect(
      emulator.permissionsDenied().map(({ permission, resource }) => [permission, resource]),
    ).toEqual([
      ['iam.serviceAccounts.actAs', `projects/shop/serviceAccounts/${pusher}`],
      ['pubsub.topics.attachSubscription', topic],
    ]);
    await emulator.account(email, [
      { role: 'roles/pubsub.editor' },
      { role: 'roles/iam.serviceAccountUser', on: 'projects/shop' },
    ]);
    await create();
  });

  test('REST is checked as gRPC is; on the owner’s port an access token names the account', async () => {
    const { emulator, as } = await start();
    const { env } = await as();
    const publish = (address: string | undefined, headers = {}) =>
      post(address, `/v1/${topic}:publish`, { messages: [{ data: 'aGk=' }] }, headers);
    expect(await (await publish(env.PUBSUB_EMULATOR_HOST)).json()).toMatchObject({
      error: {
        code: 403,
        status: 'PERMISSION_DENIED',
        details: [{ reason: 'IAM_PERMISSION_DENIED', metadata: { resource: topic } }],
      },
    });
    const token = emulator.identity.accessToken({
      email,
      scope: 'https://www.googleapis.com/auth/pubsub',
    });
    const authorization = `Bearer ${token}`;
    expect((await publish(emulator.pubsub.address, { authorization })).status).toBe(403);
    const foreign = await post(
      emulator.firestore.address,
      `/v1/${database}/documents:commit`,
      {},
      { authorization: 'Bearer ya29.x' },
    );
    expect(foreign.status).toBe(401);
    expect(await foreign.text()).toContain('CLOUDSDK_AUTH_DISABLE_CREDENTIALS=true');
    await emulator.account(email, [{ role: 'roles/pubsub.publisher' }]);
    expect((await publish(emulator.pubsub.address, { authorization })).status).toBe(200);
  });

  test('some pulls are empty though messages wait, the same ones in each run, and only when strict', async () => {
    const counts = async (options: EmulatorOptions) => {
      const { owner } = await start(options);
      await owner.publisher.publish({ topic, messages: Array(30).fill(messages[0]) });
      const found: unknown[] = [];
      while (found.length < 30)
        found.push(
          (await owner.subscriber.pull({ subscription, maxMessages: 1 }))[0].receivedMessages
            ?.length,
        );
      return found;
    };
    const first = await counts({});
    expect(new Set(first)).toEqual(new Set([0, 1]));
    expect(await counts({})).toEqual(first);
    expect(await counts({ strict: false })).not.toContain(0);
    expect(
      await counts({ faults: { seed: 1, rules: [{ kind: 'empty-pull', times: 1 }] } }),
    ).toEqual([0, ...Array(29).fill(1)]);
  });
});

describe('Firestore', () => {
  test('a viewer reads and cannot write, and a grant on a database allows no other', async () => {
    const { emulator, as } = await start();
    const { db } = await as(
      { role: 'roles/datastore.viewer' },
      { role: 'roles/datastore.user', on: 'projects/shop/databases/other' },
    );
    await db.collection('orders').get();
    const refusal = {
      ...denied,
      details: expect.stringMatching(/^Missing or insufficient permissions\./),
    };
    await expect(db.doc('orders/1').create({})).rejects.toMatchObject(refusal);
    expect(emulator.permissionsDenied()).toEqual([
      { account: email, permission: 'datastore.entities.create', resource: database },
    ]);
    await emulator.account(email, [{ role: 'roles/datastore.user', on: database }]);
    await db.runTransaction(async (transaction) =>
      transaction.set((await transaction.get(db.doc('orders/1'))).ref, {}),
    );
    expect(emulator.firestore.documentCount()).toBe(1);
  });

  test('a listener needs a grant', async () => {
    const { emulator, as } = await start();
    const { db } = await as();
    const error = await new Promise((resolve, reject) =>
      db.collection('orders').onSnapshot(reject, resolve),
    );
    expect(String(error)).toContain('Missing or insufficient permissions');
    expect(emulator.firestore.openListens()).toEqual([]);
  });

  test('the toolkit’s collections have the shipped indexes under any prefix, and others the automatic ones', async () => {
    const { emulator, owner } = await start();
    const due = (collection: string) =>
      owner.db.collection(collection).where('consumer', '==', 'a').orderBy('dueAt').get();
    const needsIndex = { code: status.FAILED_PRECONDITION };
    await Promise.all([
      due('ptk-parked'),
      due('test_ptk-parked'),
      owner.db.collection('orders').orderBy('dueAt').get(),
    ]);
    await expect(due('orders')).rejects.toMatchObject(needsIndex);
    await expect(
      owner.db.collection('test_ptk-parked').orderBy('dueAt').get(),
    ).rejects.toMatchObject(needsIndex);
    for (const path of ['test_ptk-dedup/a', 'orders/a'])
      await owner.db.doc(path).set({ expireAt: new Date(0) });
    expect(await emulator.firestore.sweep()).toBe(1);
  });

  test('indexes that are given replace the shipped ones', async () => {
    const { owner } = await start({ firestore: { indexes: {} } });
    const due = owner.db
      .collection('ptk-parked')
      .where('consumer', '==', 'a')
      .orderBy('dueAt')
      .get();
    await expect(due).rejects.toMatchObject({ code: status.FAILED_PRECONDITION });
  });
});

describe('Cloud Tasks', () => {
  const scheduleTime = { seconds: Math.floor(Date.now() / 1_000) + 86_400 };
  const enqueuer = { role: 'roles/cloudtasks.enqueuer', on: queue };

  test.each(['oidcToken', 'oauthToken'])(
    'a task with an %s needs actAs on its account',
    async (kind) => {
      const { emulator, as } = await start();
      const { tasks } = await as(enqueuer, {
        role: 'roles/iam.serviceAccountUser',
        on: `projects/shop/serviceAccounts/${email}`,
      });
      const httpRequest = { url: 'https://127.0.0.1:9/', [kind]: { serviceAccountEmail: pusher } };
      const create = () => tasks.createTask({ parent: queue, task: { scheduleTime, httpRequest } });
      await expect(create()).rejects.toMatchObject({
        ...denied,
        details: expect.stringContaining('lacks IAM permission "iam.serviceAccounts.actAs"'),
      });
      await emulator.account(email, [
        enqueuer,
        { role: 'roles/iam.serviceAccountUser', on: `projects/-/serviceAccounts/${pusher}` },
      ]);
      const [{ name }] = await create();
      await expect(tasks.deleteTask({ name: name ?? '' })).rejects.toMatchObject(denied);
    },
  );

  test('a task for App Engine needs to see the app, and a queue’s policy counts', async () => {
    const { emulator, owner, as } = await start();
    const { tasks } = await as();
    await owner.tasks.setIamPolicy({
      resource: queue,
      policy: { bindings: [{ role: enqueuer.role, members: [`serviceAccount:${email}`] }] },
    });
    const permissions = ['cloudtasks.tasks.create', 'cloudtasks.tasks.delete'];
    expect(
      (await tasks.testIamPermissions({ resource: queue, permissions }))[0].permissions,
    ).toEqual(['cloudtasks.tasks.create']);
    const create = () =>
      tasks.createTask({
        parent: queue,
        task: { scheduleTime, appEngineHttpRequest: { relativeUri: '/' } },
      });
    await expect(create()).rejects.toMatchObject(denied);
    await emulator.account(email, [{ role: 'roles/appengine.appViewer' }]);
    await create();
  });
});

describe('accounts', () => {
  test.each([
    [{ email: 'app' }, 'must be an email address'],
    [
      { email, grants: [{ role: 'roles/pubsub.publish' }] },
      'accounts[0].grants[0].role is the string "roles/pubsub.publish"; it must be a custom role, or one of',
    ],
    [{ email, grants: [{ role: 'pubsub.publisher' }] }, 'role is the string "pubsub.publisher"'],
    [{ email, grants: [{ role: 'roles/owner', on: `${topic} ` }] }, 'must be a full resource name'],
    [{ email, grants: [{ role: 'roles/owner', on: 'orders' }] }, 'must be a full resource name'],
    [{ email, grants: [{ role: 'roles/owner', resource: topic }] }, 'unknown field "resource"'],
    [{ email, grants: [{ role: 'projects/shop/roles/own' }] }, 'needs permissions'],
    [{ email, roles: [] }, 'unknown field "roles"'],
    [{ email, ports: { pubsub: -1 } }, 'from 0 to 65535'],
  ])('%j is refused', async (definition, text) => {
    await expect(startEmulator({ strict: true, accounts: [definition] })).rejects.toThrow(text);
  });

  test('that are listed twice are refused, since the second would replace the grants of the first', async () => {
    await expect(startEmulator({ strict: true, accounts: [{ email }, { email }] })).rejects.toThrow(
      `accounts has ${email} twice`,
    );
  });

  test('need a strict emulator', async () => {
    const { emulator } = await start({ strict: false });
    await expect(emulator.account(email)).rejects.toThrow('strict: true or --strict');
    expect(emulator.permissionsUsed).toThrow('strict: true or --strict');
    await expect(startEmulator({ accounts: [{ email }] })).rejects.toThrow(
      'strict: true or --strict',
    );
  });

  test('are defined and read over HTTP, outlast a reset, and close with the emulator', async () => {
    const { emulator } = await start();
    const url = `http://${emulator.tasks.address}`;
    const body = JSON.stringify({
      email,
      grants: [{ role: 'roles/pubsub.editor' }, { role: 'roles/logging.logWriter' }],
    });
    const defined = await (await fetch(`${url}/accounts`, { method: 'PUT', body })).json();
    const account = await emulator.account(email);
    expect(defined).toEqual(account);
    await emulator.reset();
    expect(await (await fetch(`${url}/accounts`)).json()).toEqual({ accounts: [account] });
    await clientsOf(account.env).publisher.createTopic({ name: topic });
    const used = expect.arrayContaining([
      { account: email, permission: 'pubsub.topics.create', resource: 'projects/shop' },
    ]);
    expect(await (await fetch(`${url}/permissions`)).json()).toEqual({ used, denied: [] });
    await emulator.close();
    await expect(fetch(`http://${account.env.PUBSUB_EMULATOR_HOST}/ready`)).rejects.toThrow();
    await expect(emulator.account(pusher)).rejects.toThrow('the emulator is closed');
  });
});
