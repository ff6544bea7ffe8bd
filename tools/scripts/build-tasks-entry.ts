// The entry module of the Cloud Tasks bundle. Credentials for an emulator must come from the same
// copy of gRPC as the client.
export { CloudTasksClient } from '@google-cloud/tasks';
export * as grpc from '@grpc/grpc-js';
