import grpc from '@grpc/grpc-js';
import type protobuf from 'protobufjs';
import { afterAll } from 'vitest';
import { readProtos } from '../../../src/emulator/core/grpc.ts';

export type WireMethod = {
  readonly name: string;
  readonly path: string;
  readonly requestType: protobuf.Type;
  readonly responseType: protobuf.Type;
  readonly takesStream: boolean;
};

/** The final status of a call, and the messages received before it. */
export type Answer = {
  readonly code: string | undefined;
  readonly details: string;
  readonly messages: readonly Record<string, unknown>[];
};

/** A gRPC client that sends raw bytes, so a request body need not be a valid message. */
export type WireClient = {
  send(method: WireMethod, bodies: readonly Uint8Array[], deadlineMs?: number): Promise<Answer>;
  /** Like `send`, but encodes the requests with the method's request type. */
  ask(method: WireMethod, requests: readonly object[], deadlineMs?: number): Promise<Answer>;
  close(): void;
};

export function methodsOf(protos: protobuf.Root, service: string): WireMethod[] {
  return protos.lookupService(service).methodsArray.map((method) => {
    method.resolve();
    const {
      name,
      resolvedRequestType: requestType,
      resolvedResponseType: responseType,
      requestStream,
    } = method;
    if (!requestType || !responseType)
      throw new Error(`the protos do not know the types of ${service}.${name}`);
    return {
      name,
      path: `/${service}/${name}`,
      requestType,
      responseType,
      takesStream: requestStream === true,
    };
  });
}

export function methodNamed(methods: readonly WireMethod[], name: string): WireMethod {
  const found = methods.find((method) => method.name === name);
  if (!found) throw new Error(`there is no method ${name}`);
  return found;
}

const encoded = ({ requestType }: WireMethod, request: object): Uint8Array =>
  requestType.encode(requestType.fromObject(request)).finish();

const asBytes = (bytes: Uint8Array) => Buffer.from(bytes);

/** @param usualDeadlineMs the default deadline, which only guards against a hang */
export function wireClient(address: string, usualDeadlineMs = 60_000): WireClient {
  const client = new grpc.Client(address, grpc.credentials.createInsecure());
  // On the wire, a unary call is the same as a stream with one message.
  const send: WireClient['send'] = ({ path, responseType }, bodies, deadlineMs = usualDeadlineMs) =>
    new Promise((resolve) => {
      const call = client.makeBidiStreamRequest(path, asBytes, asBytes, new grpc.Metadata(), {
        deadline: Date.now() + deadlineMs,
      });
      const messages: Record<string, unknown>[] = [];
      call.on('data', (bytes: Buffer) =>
        messages.push(
          responseType.toObject(responseType.decode(bytes), { longs: String, arrays: true }),
        ),
      );
      // The `status` event reports the error code.
      call.on('error', () => undefined);
      call.on('status', ({ code, details }) =>
        resolve({ code: grpc.status[code], details, messages }),
      );
      for (const body of bodies) call.write(body);
      call.end();
    });
  return {
    send,
    ask: (method, requests, deadlineMs) =>
      send(
        method,
        requests.map((request) => encoded(method, request)),
        deadlineMs,
      ),
    close: () => client.close(),
  };
}

export type WireService = {
  readonly client: WireClient;
  readonly methods: readonly WireMethod[];
  ask(method: string, request: object): Promise<Answer>;
};

const services = {
  pubsub: ['@google-cloud/pubsub', 'google.pubsub.v1.Publisher', 'google.pubsub.v1.Subscriber'],
  firestore: ['@google-cloud/firestore', 'google.firestore.v1.Firestore'],
  tasks: ['@google-cloud/tasks', 'google.cloud.tasks.v2.CloudTasks'],
} as const;

/** A client for all methods of a service. The client is closed after the file's tests. */
export function wireService(name: keyof typeof services, address: string): WireService {
  const [packageName, ...names] = services[name];
  const protos = readProtos(packageName);
  const methods = names.flatMap((service) => methodsOf(protos, service));
  // Cloud Tasks refuses a deadline of more than 30 s, and accepts a call without one.
  const client =
    name === 'tasks' ? wireClient(address, Number.POSITIVE_INFINITY) : wireClient(address);
  afterAll(() => client.close());
  return {
    client,
    methods,
    ask: (method, request) => client.ask(methodNamed(methods, method), [request]),
  };
}
