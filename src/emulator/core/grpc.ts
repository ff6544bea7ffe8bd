import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import grpc from '@grpc/grpc-js';
import protobuf from 'protobufjs';
import type { Faults } from './faults.ts';
import type { Journal } from './journal.ts';
import type { Time } from './time.ts';

export const { status } = grpc;

/**
 * A status other than OK. Anything else that a handler throws is a defect of the emulator and
 * answers INTERNAL.
 */
export class RpcError extends Error {
  readonly code: grpc.status;
  readonly metadata: grpc.Metadata | undefined;
  constructor(code: grpc.status, message: string, metadata?: grpc.Metadata) {
    // No stack trace: nobody reads it, and under contention capturing stacks would cost more than
    // the commits.
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = 0;
    super(message);
    Error.stackTraceLimit = stackTraceLimit;
    this.code = code;
    this.metadata = metadata;
  }
}

export const invalidArgument = (message: string) => new RpcError(status.INVALID_ARGUMENT, message);
export const overLimit = (what: string, most: number) =>
  invalidArgument(`${what}; at most ${most} are allowed`);
export const notFound = (message: string) => new RpcError(status.NOT_FOUND, message);
export const alreadyExists = (message: string) => new RpcError(status.ALREADY_EXISTS, message);
export const failedPrecondition = (message: string) =>
  new RpcError(status.FAILED_PRECONDITION, message);
export const aborted = (message: string) => new RpcError(status.ABORTED, message);
export const unimplemented = (what: string) =>
  new RpcError(status.UNIMPLEMENTED, `the embedded emulator does not support ${what}`);

/** The fields that may name the resource of a request, which fault rules match against. */
const resourceFields = [
  'topic',
  'subscription',
  'snapshot',
  'queue',
  'task',
  'field',
  'database',
  'parent',
  'name',
  'resource',
];

/** The name in the first of these request fields that has one; empty if none has. */
export function firstNameIn(request: unknown, fields: readonly string[]): string {
  for (const field of fields) {
    const value = (request as Record<string, string | { readonly name?: unknown } | null>)[field];
    // Create and update requests embed the resource itself.
    const name = typeof value === 'string' ? value : value?.name;
    if (typeof name === 'string' && name !== '') return name;
  }
  return '';
}

/** The dependencies that every call shares. */
export type CallParts = { readonly faults: Faults; readonly time: Time; readonly journal: Journal };

/**
 * Runs a unary call from any transport: injects faults before and after the handler, and waits
 * until its changes are on disk.
 *
 * @throws RpcError if the call is rejected or a fault fires
 */
export async function runCall<Response>(
  rpc: string,
  parts: CallParts,
  request: unknown,
  handle: () => Response | Promise<Response>,
): Promise<Response> {
  const site = { rpc, resource: firstNameIn(request, resourceFields) };
  const before = beforeCall(site, parts);
  if (before !== undefined) await before;
  const handled = handle();
  const response = handled instanceof Promise ? await handled : handled;
  const after = afterCall(site, parts);
  if (after !== undefined) await after;
  return response;
}

type UnaryCall = grpc.ServerUnaryCall<object, unknown>;

/**
 * Wraps handlers, keyed by RPC name, as the unary gRPC methods of a service, and converts every
 * error to a gRPC status.
 * @param admit runs before each handler, and may throw to reject the call
 */
export function unaryMethods(
  service: string,
  parts: CallParts,
  handlers: Record<string, (request: never, call: never) => unknown>,
  admit?: (name: string, call: UnaryCall) => void,
) {
  const methods: Record<string, grpc.handleUnaryCall<object, unknown>> = {};
  for (const [name, handle] of Object.entries(handlers)) {
    const rpc = `${service}.${name}`;
    methods[name] = (call, answer) => {
      runCall(rpc, parts, call.request, () => {
        admit?.(name, call);
        return handle(call.request as never, call as never);
      }).then(
        (response) => answer(null, response),
        (error: unknown) => answer(wireError(rpc, error)),
      );
    };
  }
  return methods;
}

type CallSite = { readonly rpc: string; readonly resource: string };

/**
 * Injects the faults that slow down or fail a call before its handler runs. Returns a promise only
 * if the call is slowed down, so that other calls continue synchronously.
 * @throws RpcError if a fault fails the call before it is applied
 */
export function beforeCall(site: CallSite, { faults, time }: CallParts): Promise<void> | undefined {
  const fail = () => {
    if (faults.roll('fail-before', site))
      throw new RpcError(status.UNAVAILABLE, `fault: ${site.rpc} was not applied`);
  };
  const slow = faults.roll('slow-call', site);
  if (slow) return new Promise<void>((resolve) => time.after(slow.delayMs, resolve)).then(fail);
  fail();
  return undefined;
}

/** @throws RpcError if a fault drops the response, or the call's changes cannot be saved */
export function afterCall(
  site: CallSite,
  { faults, journal }: CallParts,
): Promise<void> | undefined {
  const lose = () => {
    if (faults.roll('answer-lost', site))
      throw new RpcError(status.UNAVAILABLE, `fault: the answer of ${site.rpc} was lost`);
  };
  const saved = journal.saved();
  if (saved !== undefined) return saved.then(lose, throwSaveFailure);
  lose();
  return undefined;
}

function throwSaveFailure(error: unknown): never {
  throw new RpcError(
    status.UNAVAILABLE,
    `the data folder cannot be written: ${error instanceof Error ? error.message : String(error)}`,
  );
}

/** Converts anything that a handler threw to a gRPC status. */
export function wireError(rpc: string, error: unknown): Partial<grpc.StatusObject> {
  if (error instanceof RpcError) {
    return {
      code: error.code,
      details: truncate(error.message),
      ...(error.metadata && { metadata: error.metadata }),
    };
  }
  console.error(`emulator defect in ${rpc}:`, error);
  const what = error instanceof Error ? error.message : String(error);
  return { code: status.INTERNAL, details: truncate(`emulator defect in ${rpc}: ${what}`) };
}

const maxDetailsLength = 800;

/**
 * Error messages may quote the request. A trailer of several KiB would close the connection, and a
 * lone surrogate would crash the process.
 */
function truncate(text: string): string {
  if (text.length <= maxDetailsLength) return text.toWellFormed();
  const half = maxDetailsLength / 2;
  return `${text.slice(0, half)}[… ${text.length} characters …]${text.slice(-half)}`.toWellFormed();
}

/** Where services are registered: the gRPC server or the REST router. */
export type Registry = Pick<grpc.Server, 'addService'>;

/** A gRPC method definition, together with its protobuf method and message types. */
export type ProtoMethod = grpc.MethodDefinition<object, object> & {
  readonly proto: protobuf.Method;
  readonly requestType: protobuf.Type;
  readonly responseType: protobuf.Type;
  /** Appends an encoded response to the writer. */
  responseEncode(message: object, writer: protobuf.Writer): void;
};

/** Sends the response of a unary call, or its error. */
type Answer = (error: Partial<grpc.StatusObject> | null, response: object) => void;
export type HandledMethod<Call = object> = ProtoMethod & {
  readonly handle: (call: Call, answer: Answer) => void;
};

/** The methods that `register` adds, each with its handler. */
export function methodsOf(register: (server: Registry) => void): HandledMethod[] {
  const methods: HandledMethod[] = [];
  register({
    addService(definition, handlers) {
      for (const [name, method] of Object.entries(definition))
        methods.push({ ...method, handle: handlers[name] } as HandledMethod);
    },
  });
  return methods;
}

/** A method's name in the form `Publisher.Publish`. */
export const rpcNameOf = ({ path }: { readonly path: string }): string =>
  path.slice(path.lastIndexOf('.') + 1).replace('/', '.');

/** Registers a service. A method without a handler returns UNIMPLEMENTED with the method's name. */
export function addService(
  server: Registry,
  definition: grpc.ServiceDefinition,
  handlers: Record<string, unknown>,
): void {
  const implementation: Record<string, unknown> = {};
  for (const [name, method] of Object.entries(definition)) {
    const rpc = rpcNameOf(method);
    const missing = unimplemented(rpc);
    implementation[name] =
      handlers[name] ??
      (method.responseStream
        ? (call: grpc.ServerWritableStream<unknown, unknown>) =>
            call.emit('error', wireError(rpc, missing))
        : (_call: unknown, answer: grpc.sendUnaryData<unknown>) => answer(wireError(rpc, missing)));
  }
  server.addService(definition, implementation as grpc.UntypedServiceImplementation);
}

export type Protos = protobuf.Root;

/** The proto file of each package. The key of a package's second file has a `#` suffix. */
const protoFiles = {
  '@google-cloud/firestore': 'v1.json',
  '@google-cloud/firestore#admin': 'admin_v1.json',
  '@google-cloud/pubsub': 'protos.json',
  '@google-cloud/tasks': 'protos.json',
};
type ProtoPackage = keyof typeof protoFiles;

/**
 * Cached, so that gRPC, REST and all emulators in a process share the protos and the code that
 * protobufjs generates.
 */
const loaded = new Map<ProtoPackage, Protos>();
let packed: Readonly<Record<string, string>> | undefined;

/** The path of a package's proto file; `undefined` if it is not found, as in a bundled program. */
function protoPathOf(packageName: ProtoPackage): string | undefined {
  let folder: string;
  try {
    folder = dirname(createRequire(import.meta.url).resolve(packageName.replace(/#.*/, '')));
  } catch {
    return undefined;
  }
  for (; folder !== dirname(folder); folder = dirname(folder)) {
    const path = join(folder, 'build', 'protos', protoFiles[packageName]);
    if (existsSync(path)) return path;
  }
  return undefined;
}

/** Loads the toolkit's own copy of the protos if one of Google's packages is missing. */
export async function prepareProtos(): Promise<void> {
  const isMissing = (name: ProtoPackage) => !loaded.has(name) && protoPathOf(name) === undefined;
  if ((Object.keys(protoFiles) as ProtoPackage[]).some(isMissing))
    packed ??= (await import('./packed-protos.ts')).packedProtos;
}

/** The protos that a Google package ships. */
export function readProtos(packageName: ProtoPackage): Protos {
  const known = loaded.get(packageName);
  if (known) return known;
  const path = protoPathOf(packageName);
  const json = path === undefined ? packed?.[packageName] : readFileSync(path, 'utf8');
  if (json === undefined)
    throw new Error(
      `${packageName} is not installed, or holds no build/protos/${protoFiles[packageName]}`,
    );
  const protos = protobuf.Root.fromJSON(JSON.parse(json));
  loaded.set(packageName, protos);
  return protos;
}

/**
 * The options for decoding messages: int64 as a string, enums by name, every field present, and for
 * each oneof the name of the field that is set.
 */
const plain = { longs: String, enums: String, defaults: true, oneofs: true } as const;

/**
 * Builds a grpc-js service definition directly; a loader that also builds reflection descriptors
 * takes twice as long.
 */
export function serviceOf(protos: Protos, name: string): grpc.ServiceDefinition {
  const service = protos.lookupService(name);
  return Object.fromEntries(
    service.methodsArray.map((method) => {
      method.resolve();
      const { resolvedRequestType: request, resolvedResponseType: response } = method;
      if (!request || !response)
        throw new Error(`the protos do not know the types of ${name}.${method.name}`);
      const definition = {
        proto: method,
        requestType: request,
        responseType: response,
        path: `/${name}/${method.name}`,
        requestStream: method.requestStream === true,
        responseStream: method.responseStream === true,
        ...codecOf('request', request),
        ...codecOf('response', response),
      } as ProtoMethod;
      return [method.name, definition];
    }),
  );
}

const codecOf = (side: 'request' | 'response', type: protobuf.Type) => {
  let converts: boolean | undefined;
  const encode = (message: object, writer?: protobuf.Writer) => {
    converts ??= containsEnum(type);
    return type.encode(converts ? type.fromObject(message) : message, writer);
  };
  return {
    [`${side}Encode`]: encode,
    [`${side}Serialize`](message: object) {
      const bytes = encode(message).finish();
      return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes);
    },
    [`${side}Deserialize`](bytes: Buffer) {
      try {
        return type.toObject(type.decode(bytes), plain);
      } catch (error) {
        return malformed(
          `the request is not a valid ${type.name}: ${error instanceof Error ? error.message : String(error)}`,
        );
      }
    },
  };
};

/**
 * A placeholder for a request that cannot be decoded: reading any field throws INVALID_ARGUMENT. If
 * decoding itself threw, the error would be sent before the responses to earlier requests on the
 * same stream.
 */
const malformed = (reason: string): object =>
  new Proxy(
    {},
    {
      get: () => {
        throw invalidArgument(reason);
      },
    },
  );

/**
 * Whether a plain object needs `fromObject` before encoding. Only enum names need the conversion,
 * which takes half of the encoding time. An enum whose only value is 0, such as NULL_VALUE, encodes
 * correctly without it.
 */
function containsEnum(type: protobuf.Type, seen = new Set<protobuf.Type>()): boolean {
  if (seen.has(type)) return false;
  seen.add(type);
  return type.fieldsArray.some((field) => {
    const { resolvedType } = field.resolve();
    if (resolvedType instanceof protobuf.Enum)
      return Object.values(resolvedType.values).some((value) => value !== 0);
    return resolvedType !== null && containsEnum(resolvedType, seen);
  });
}
