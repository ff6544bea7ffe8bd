import grpc from '@grpc/grpc-js';
import protobuf from 'protobufjs';
import { RpcError } from './grpc.ts';

/** google.rpc.ErrorInfo: the cause of an error, for programs. */
export type ErrorInfo = {
  readonly reason: string;
  readonly domain: string;
  readonly metadata: Readonly<Record<string, string>>;
};

/** The error model that Google's clients read from a trailer (`docs/internals/facts.md` 0.5). */
const errorModel = `syntax = "proto3";
message Any { string type_url = 1; bytes value = 2; }
message Status { int32 code = 1; string message = 2; repeated Any details = 3; }
message ErrorInfo { string reason = 1; string domain = 2; map<string, string> metadata = 3; }`;

const trailer = 'grpc-status-details-bin';
const typeUrl = 'type.googleapis.com/google.rpc.ErrorInfo';

let model: protobuf.Root | undefined;

function typeOf(name: string): protobuf.Type {
  model ??= protobuf.parse(errorModel).root;
  return model.lookupType(name);
}

const encoded = (name: string, value: object) =>
  typeOf(name).encode(typeOf(name).fromObject(value)).finish();
const decoded = (name: string, bytes: Uint8Array) =>
  typeOf(name).toObject(typeOf(name).decode(bytes));

export function errorWithInfo(code: grpc.status, message: string, info: ErrorInfo): RpcError {
  const details = [{ typeUrl, value: encoded('ErrorInfo', info) }];
  const metadata = new grpc.Metadata();
  metadata.set(trailer, Buffer.from(encoded('Status', { code, message, details })));
  return new RpcError(code, message, metadata);
}

/** Converts the details in a gRPC error's trailer to the JSON of a REST error. */
export function detailsAsJson(metadata: grpc.Metadata | undefined): object[] | undefined {
  const [status] = metadata?.get(trailer) ?? [];
  if (!Buffer.isBuffer(status)) return undefined;
  const details: readonly { readonly value: Uint8Array }[] = decoded('Status', status).details;
  return details.map(({ value }) => ({ '@type': typeUrl, ...decoded('ErrorInfo', value) }));
}
