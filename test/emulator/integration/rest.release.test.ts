import { randomUUID } from 'node:crypto';
import { gzipSync } from 'node:zlib';
import { FieldValue, GeoPoint, Timestamp } from '@google-cloud/firestore';
import { CloudTasksClient } from '@google-cloud/tasks';
import { PassThroughClient } from 'google-auth-library';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import type { ProtoMethod } from '../../../src/emulator/core/grpc.ts';
import { routesOf } from '../../../src/emulator/rest/routes.ts';
import { startEmulator } from '../../../src/emulator/server.ts';
import {
  firestoreClient,
  googleTarget,
  statement,
  type Target,
} from '../../support/clients/targets.ts';
import { askRest, json, refusal } from '../support/rest-publish.ts';

const emulator = await startEmulator();
afterAll(emulator.close);

const embedded = (service: 'pubsub' | 'firestore' | 'tasks'): Target => ({
  name: 'embedded',
  address: emulator[service].address,
});
const targetsOf = (service: 'pubsub' | 'firestore') =>
  [embedded(service), googleTarget(service) ?? []].flat();
const anyProject = () => `rest-${randomUUID().slice(0, 8)}`;
const headers = { ...json, authorization: 'Bearer owner' };

/** Sends a REST request as curl would, and resolves to the response body. */
const restCaller =
  (target: Target) =>
  async (method: string, path: string, body: unknown = ''): Promise<unknown> =>
    (await askRest(target, `/v1/${path}`, body, { method, headers })).body;

for (const target of targetsOf('pubsub')) {
  describe(`Pub/Sub over REST: ${target.name}`, () => {
    statement(
      target,
      107,
      'topics and subscriptions are made, changed, listed, pulled and deleted',
      async () => {
        const ask = restCaller(target);
        const project = `projects/${anyProject()}`;
        const [topic, name] = [`${project}/topics/orders`, `${project}/subscriptions/billing`];
        expect(await ask('PUT', topic)).toMatchObject({ name: topic });
        expect(await ask('PUT', topic)).toMatchObject({
          error: { code: 409, status: 'ALREADY_EXISTS' },
        });
        const settings = {
          topic,
          retryPolicy: { minimumBackoff: '1.500s', maximumBackoff: '60s' },
        };
        expect(await ask('PUT', name, settings)).toMatchObject({
          name,
          ...settings,
          ackDeadlineSeconds: 10,
        });
        await ask('PATCH', name, {
          subscription: { ackDeadlineSeconds: 30 },
          updateMask: 'ackDeadlineSeconds',
        });
        expect(await ask('GET', `${project}/subscriptions?pageSize=5`)).toMatchObject({
          subscriptions: [{ name, ackDeadlineSeconds: 30 }],
        });
        await ask('POST', `${topic}:publish`, { messages: [{ data: 'YQ==' }] });
        const pulled = (await ask('POST', `${name}:pull`, { maxMessages: 1 })) as {
          receivedMessages: { ackId: string }[];
        };
        const message = {
          data: 'YQ==',
          messageId: expect.any(String),
          publishTime: expect.stringMatching(/^20.+T.+Z$/),
        };
        expect(pulled).toHaveProperty('receivedMessages.0.message', message);
        expect(
          await ask('POST', `${name}:acknowledge`, { ackIds: [pulled.receivedMessages[0]?.ackId] }),
        ).toEqual({});
        expect([await ask('DELETE', name), await ask('GET', `${topic}/subscriptions`)]).toEqual([
          {},
          {},
        ]);
      },
    );
  });
}

for (const target of targetsOf('firestore')) {
  describe(`Firestore over REST: ${target.name}`, () => {
    statement(
      target,
      108,
      'a path is a document or a collection by the number of its segments',
      async () => {
        const ask = restCaller(target);
        const root = `projects/${anyProject()}/databases/(default)/documents`;
        const name = `${root}/orders/17/lines/a`;
        const fields = {
          none: { nullValue: null },
          zero: { integerValue: '0' },
          at: { timestampValue: '2026-01-01T00:00:00.000120Z' },
        };
        const given = { ...fields, at: { timestampValue: '2026-01-01T01:00:00.00012+01:00' } };
        expect(
          await ask('POST', `${root}/orders/17/lines?documentId=a`, { fields: given }),
        ).toMatchObject({ name, fields });
        const masked = `${name}?updateMask.fieldPaths=large&updateMask.fieldPaths=at&currentDocument.exists=true`;
        await ask('PATCH', masked, '{"fields":{"large":{"integerValue":9007199254740993}}}');
        const changed = {
          none: fields.none,
          zero: fields.zero,
          large: { integerValue: '9007199254740993' },
        };
        expect(await ask('GET', name)).toHaveProperty('fields', changed);
        expect(await ask('GET', `${root}/orders/17/lines`)).toMatchObject({
          documents: [{ name }],
        });
        expect([await ask('DELETE', name), await ask('GET', name)]).toMatchObject([
          {},
          { error: { code: 404, status: 'NOT_FOUND' } },
        ]);
      },
    );

    statement(
      target,
      108,
      'a client with `preferRest` writes, reads, queries, counts and runs a transaction',
      async () => {
        const db = firestoreClient(target.address, anyProject(), {
          preferRest: true,
          authClient: new PassThroughClient(),
        });
        onTestFinished(() => db.terminate());
        const order = db.doc('orders/17');
        const values = {
          n: 1,
          half: 0.5,
          no: false,
          text: '',
          list: [null, {}],
          bytes: Buffer.from([255]),
          far: Number.POSITIVE_INFINITY,
        };
        const written = { ...values, at: new Timestamp(5, 1_000), place: new GeoPoint(0, 2) };
        await order.set(written);
        await db.runTransaction(async (transaction) => {
          expect((await transaction.get(order)).data()).toEqual(written);
          transaction.update(order, { n: FieldValue.increment(1) });
        });
        const query = db.collection('orders').where('n', '>', 1).limit(5);
        expect([(await query.get()).size, (await query.count().get()).data().count]).toEqual([
          1, 1,
        ]);
        expect((await db.listCollections()).map(({ id }) => id)).toEqual(['orders']);
      },
    );
  });
}

statement(
  embedded('tasks'),
  109,
  'the REST client of Cloud Tasks makes and changes a queue, and makes, lists and deletes a task',
  async () => {
    const [apiEndpoint = '', port] = emulator.tasks.address.split(':');
    const authClient = new PassThroughClient();
    const client = new CloudTasksClient({
      projectId: 'p',
      fallback: true,
      protocol: 'http',
      apiEndpoint,
      port: Number(port),
      authClient,
    });
    onTestFinished(() => client.close());
    const name = 'projects/p/locations/l/queues/q';
    await client.createQueue({ parent: 'projects/p/locations/l', queue: { name } });
    await client.updateQueue({
      queue: { name, retryConfig: { maxAttempts: 3 } },
      updateMask: { paths: ['retry_config.max_attempts'] },
    });
    expect((await client.pauseQueue({ name }))[0]).toMatchObject({
      state: 'PAUSED',
      retryConfig: { maxAttempts: 3 },
    });
    const httpRequest = {
      url: `http://${emulator.tasks.address}/`,
      httpMethod: 'PUT',
      body: Buffer.from('a'),
    } as const;
    await client.createTask({ parent: name, task: { name: `${name}/tasks/t`, httpRequest } });
    expect((await client.listTasks({ parent: name, responseView: 'FULL' }))[0]).toMatchObject([
      { httpRequest },
    ]);
    await client.deleteTask({ name: `${name}/tasks/t` });
    expect(emulator.tasks.pending()).toEqual([]);
  },
  { notApplicable: 'there is no emulator of Cloud Tasks' },
);

describe('REST', () => {
  const documents = '/v1/projects/p/databases/(default)/documents';

  test('every method except StreamingPull has a REST route', () => {
    const methods: ProtoMethod[] = [];
    for (const { register } of [emulator.pubsub, emulator.firestore, emulator.tasks])
      register({
        addService: (definition) =>
          void methods.push(...(Object.values(definition) as ProtoMethod[])),
      });
    expect(
      methods.filter(({ proto }) => routesOf(proto).length === 0).map(({ proto }) => proto.name),
    ).toEqual(['StreamingPull']);
  });

  test.each([
    [
      { integerValue: '9223372036854775808' },
      'integerValue must be a whole number from -9223372036854775808 to 9223372036854775807',
    ],
    [{ integerValue: 1.5 }, 'integerValue must be a whole number'],
    [{ doubleValue: '1,5' }, 'doubleValue must be a number'],
    [{ booleanValue: 1 }, 'booleanValue must be true or false'],
    [{ nullValue: 'NOTHING' }, 'nullValue must be one of NULL_VALUE'],
    [{ timestampValue: '2026-01-01 12:00' }, 'timestampValue must be an instant such as'],
    [{ timestampValue: '2026-02-30T00:00:00Z' }, 'timestampValue is not a valid date or time'],
    [{ stringValue: 'a', integerValue: 1 }, 'integerValue is set beside stringValue'],
    [{ constructor: 1 }, 'has the unknown field "constructor"'],
  ])('refuses the value %j', async (value, says) => {
    const answer = await askRest(embedded('firestore'), `${documents}/orders`, {
      fields: { a: value },
    });
    expect(answer).toEqual(refusal(400, 'INVALID_ARGUMENT', expect.stringContaining(says)));
  });

  test.each([
    ['GET', '/orders?pagesize=1', 400, 'the query has the unknown field "pagesize"'],
    ['GET', '/orders?pageSize.most=1', 400, 'pageSize is not a single message'],
    ['PUT', '/orders/17', 404, '/orders/17 has GET, PATCH, DELETE, POST :runQuery'],
    ['POST', ':listen', 501, 'Listen over REST'],
    ['POST', ':runQuery', 400, ''],
  ])('answers %s documents%s with %i', async (method, path, code, says) => {
    const { body } = await askRest(embedded('firestore'), documents + path, {}, { method });
    expect(body).toMatchObject({ error: { code, message: expect.stringContaining(says) } });
  });

  test('serves schemas, and getIamPolicy by GET', async () => {
    const ask = restCaller(embedded('pubsub'));
    const schema = {
      type: 'PROTOCOL_BUFFER',
      definition: 'syntax = "proto3"; message Order { int32 total = 1; }',
    };
    const name = 'projects/p/schemas/order';
    expect(await ask('POST', 'projects/p/schemas?schemaId=order', schema)).toMatchObject({
      name,
      ...schema,
    });
    expect(await ask('GET', `${name}:listRevisions?view=FULL`)).toMatchObject({
      schemas: [schema],
    });
    const policy = { bindings: [{ role: 'roles/pubsub.viewer', members: ['allUsers'] }] };
    await ask('POST', `${name}:setIamPolicy`, { policy });
    expect(await ask('GET', `${name}:getIamPolicy`)).toMatchObject(policy);
  });

  test('accepts gzip, a byte order mark, a method override header and a colon in a name', async () => {
    const fields = { a: { stringValue: 'é' } };
    const answer = await fetch(`http://${emulator.firestore.address}${documents}/orders/urn:17`, {
      method: 'POST',
      headers: { ...json, 'content-encoding': 'gzip', 'x-http-method-override': 'PATCH' },
      body: gzipSync(`\ufeff${JSON.stringify({ fields })}`),
    });
    expect(await answer.json()).toMatchObject({
      name: expect.stringMatching(/orders\/urn:17$/),
      fields,
    });
  });

  test.each(['pubsub', 'firestore', 'tasks'] as const)(
    'of %s is refused to a web page',
    async (service) => {
      const answer = await askRest(
        embedded(service),
        '/v1/projects/p/topics',
        {},
        { headers: { origin: 'https://example.com' } },
      );
      expect(answer.status).toBe(403);
    },
  );
});

describe('host', () => {
  statement(
    embedded('pubsub'),
    110,
    'the emulator listens at the address that it is given, and says there that it is ready',
    async () => {
      // Linux has all of 127.0.0.0/8 on loopback.
      const host = process.platform === 'linux' ? '127.0.0.2' : 'localhost';
      const other = await startEmulator({ host });
      onTestFinished(other.close);
      for (const { address } of [other.pubsub, other.firestore, other.tasks]) {
        expect(address.split(':')[0]).toBe(host);
        expect(await (await fetch(`http://${address}/ready`)).text()).toBe('ready\n');
        expect((await fetch(`http://${address}/healthz`, { method: 'HEAD' })).status).toBe(200);
      }
    },
    { notApplicable: 'it is about the start of the embedded emulator' },
  );

  test.each(['', '0.0.0.0:8085', 'http://localhost'])('"%s" is refused', async (host) => {
    await expect(startEmulator({ host })).rejects.toThrow(
      `the host is "${host}"; it must be an address without a port`,
    );
  });
});
