import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import { startEmulator } from '../../../../src/emulator/server.ts';
import { textOf } from '../../../../src/shared/core/errors.ts';
import { projectId } from '../../cases.ts';
import { apis } from './apis.ts';
import { failure, ok, parseCall, type Reply } from './call.ts';
import { createCustomMethods } from './custom-methods.ts';
import { type Json, objectOf, objectsOf } from './json.ts';
import { createResources } from './resources.ts';

/**
 * Google's REST APIs for the provider. The emulator serves Pub/Sub and Cloud Tasks. For the other
 * APIs, the mock stores what it is sent, so it shows the provider's behaviour but not Google's.
 */
export interface Mock {
  /** Calls an API as the provider would, with a path such as `/pubsub/v1/projects/p/topics`. */
  call(method: string, path: string, body?: Json): Promise<Reply>;
  /** Every resource, and every IAM policy that has a member, as `API/NAME`. */
  inventory(): Promise<readonly string[]>;
  close(): Promise<void>;
}

const emulatedCollections = [
  `pubsub/v1/projects/${projectId}/topics`,
  `pubsub/v1/projects/${projectId}/subscriptions`,
  `cloudtasks/v2/projects/${projectId}/locations/europe-west1/queues`,
];

/** @param socketPath a Unix socket, which a process in another network namespace can reach too */
export async function startMock(socketPath: string): Promise<Mock> {
  const emulator = await startEmulator();
  const emulated: Readonly<Record<string, string>> = {
    pubsub: emulator.pubsub.address,
    cloudtasks: emulator.tasks.address,
  };
  const resources = createResources();
  const customMethods = createCustomMethods(resources.stored);

  function answerFromMock(method: string, url: URL, bytes: Buffer): Reply {
    const call = parseCall(method, url, bytes);
    const api = call && apis[call.api];
    if (!api) return failure(400, `The mock does not serve ${url.pathname}.`);
    const reply = customMethods.answer(call) ?? resources.answer(call);
    const isWrite = method !== 'GET' && !call.verb.endsWith('IamPolicy');
    return isWrite && reply.status === 200 && api.operation ? ok(api.operation(reply.body)) : reply;
  }

  async function answer(method: string, path: string, bytes = Buffer.alloc(0)): Promise<Reply> {
    const url = new URL(path, 'http://mock');
    const [, api = '', ...segments] = url.pathname.split('/');
    if (!emulated[api]) return answerFromMock(method, url, bytes);
    const response = await fetch(`http://${emulated[api]}/${segments.join('/')}${url.search}`, {
      method,
      headers: { 'content-type': 'application/json' },
      ...(bytes.length > 0 && { body: bytes }),
    });
    return { status: response.status, body: objectOf(await response.json()) };
  }

  const answerRequest = async (request: IncomingMessage): Promise<Reply> =>
    answer(request.method ?? '', request.url ?? '', Buffer.concat(await request.toArray()));

  const server = createServer(async (request, response) => {
    // The provider would retry a 500 for minutes.
    const reply = await answerRequest(request).catch((error) => failure(400, textOf(error)));
    response.writeHead(reply.status, { 'content-type': 'application/json' });
    response.end(JSON.stringify(reply.body));
  });
  // The provider requests the user's email from a Google URL that cannot be overridden. The mock is
  // also the provider's HTTP proxy, and refuses that request.
  server.on('connect', (_, socket) => {
    socket.on('error', () => socket.destroy()).end('HTTP/1.1 403 Forbidden\r\n\r\n');
  });
  // Never closes idle connections, because the provider does not retry every request that hits a
  // connection which has just been closed.
  server.keepAliveTimeout = 0;
  await once(server.listen(socketPath), 'listening');

  async function listEmulated(collection: string): Promise<readonly string[]> {
    const { status, body } = await answer('GET', `/${collection}`);
    if (status !== 200) throw new Error(`Cannot list ${collection}: ${JSON.stringify(body)}`);
    const [api, ...segments] = collection.split('/');
    return objectsOf(body[segments.at(-1) ?? '']).map(({ name }) => `${api}/${name}`);
  }

  const hasMembers = ({ bindings }: Json): boolean => objectsOf(bindings).length > 0;

  return {
    call: (method, path, body) => answer(method, path, body && Buffer.from(JSON.stringify(body))),
    inventory: async () => [
      ...(await Promise.all(emulatedCollections.map(listEmulated))).flat(),
      ...resources.stored.keys(),
      ...[...customMethods.policies]
        .filter(([, policy]) => hasMembers(policy))
        .map(([key]) => `${key}:policy`),
    ],
    async close() {
      server.close().closeAllConnections();
      await emulator.close();
    },
  };
}
