/**
 * Settings for a client of Google's that speaks gRPC, as `new PubSub({ projectId, ...keepalive })`: a connection that died without a word is replaced
 * after 15 s, and not after a quarter of an hour. A server that finds itself asked too often says so, and is asked half as often from then on.
 */
export const keepalive: Readonly<Record<`grpc.${string}`, number>> = {
  // With 30 s a message would wait for 35 s on a connection that died.
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 5_000,
};

/** Codes of a gRPC status that decide what becomes of a call. */
export const grpcCode = {
  invalidArgument: 3,
  notFound: 5,
  alreadyExists: 6,
  permissionDenied: 7,
  failedPrecondition: 9,
  aborted: 10,
} as const;

/** The status of an error that a client of Google's threw; `undefined` where it threw before it sent anything. */
export const codeOf = (error: unknown): unknown => (error as { code?: unknown } | null | undefined)?.code;

/** Otherwise gRPC keeps statistics of every call, for a diagnostic service that nothing here serves. */
export const withoutChannelz: typeof keepalive = { 'grpc.enable_channelz': 0 };

/**
 * Settings for a client of an emulator. Older clients look for credentials, at the metadata server too, only to learn their universe domain. And gRPC would
 * wait up to two minutes before it connects to an emulator that has restarted.
 */
export const forEmulator = { clientOptions: { universeDomain: 'googleapis.com' }, 'grpc.max_reconnect_backoff_ms': 1_000 };

const connectMs = 5_000;

/** Opens the connection of one of Google's generated clients, which would otherwise wait for its first call. */
export async function untilConnected(client: { initialize(): Promise<unknown> }, clock: { nowMs(): number }): Promise<void> {
  const stub = (await client.initialize()) as { waitForReady(untilMs: number, done: (error?: Error) => void): void };
  await new Promise<void>((resolve, reject) =>
    stub.waitForReady(clock.nowMs() + connectMs, (error) => (error ? reject(error) : resolve())),
  );
}

/** Whether a client could not serialize a request, which it reports under several codes. The request was not sent, and never will be. */
export const isUnwritable = (error: unknown): boolean => /Request message serialization failure/.test(String(Object(error).message));
