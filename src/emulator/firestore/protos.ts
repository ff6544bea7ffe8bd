import protobuf from 'protobufjs';
import { type Protos, readProtos } from '../core/grpc.ts';

/**
 * The protos of the server client library, plus `Write.verify`, which they lack. Firebase's SDKs
 * send `verify` for documents that a transaction has read but not written.
 */
export function firestoreProtos(): Protos {
  const protos = readProtos('@google-cloud/firestore');
  const write = protos.lookupType('google.firestore.v1.Write');
  if (!write.fields.verify) write.oneofs.operation?.add(new protobuf.Field('verify', 5, 'string'));
  return protos;
}
