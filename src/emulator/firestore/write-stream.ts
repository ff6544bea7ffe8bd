import type { ServerDuplexStream } from '@grpc/grpc-js';
import {
  type CallParts,
  invalidArgument,
  RpcError,
  runCall,
  status,
  unimplemented,
  wireError,
} from '../core/grpc.ts';
import type { Databases } from './databases.ts';
import { checkDatabase } from './paths.ts';
import type { Write } from './writes.ts';

type WriteRequest = {
  readonly database: string;
  readonly streamId: string;
  readonly writes: readonly Write[];
};
type WriteCall = ServerDuplexStream<WriteRequest, object>;
type Fail = (error: unknown) => void;

const rpc = 'Firestore.Write';

/**
 * Serves Write streams, which Firebase's SDKs use. The first request names the database, and each
 * later request is a commit.
 *
 * Clients pipeline requests and match responses by order. Commits therefore run one at a time, and
 * a rejected commit ends the stream.
 */
export function createWriteStreams(databases: Databases, parts: CallParts) {
  /**
   * The database of each open stream, keyed by the function that fails the stream. The name is
   * empty until the first request.
   */
  const streams = new Map<Fail, string>();
  let serial = 0;

  const open = (call: WriteCall) => {
    let position = 0;
    let requests = Promise.resolve();
    const fail: Fail = (error) => {
      if (streams.delete(fail)) call.emit('error', wireError(rpc, error));
    };
    const answerTo = ({ writes }: WriteRequest, database: string) => {
      if (position === 0) return { streamId: String(serial++) };
      // Skip the commit if the stream ended while a `slow-call` fault delayed it.
      return writes.length > 0 && streams.has(fail) ? databases.named(database).commit(writes) : {};
    };
    const take = async (request: WriteRequest) => {
      const known = streams.get(fail);
      if (known === undefined) return;
      const database = known === '' ? checkFirst(request) : checkFurther(request, known);
      streams.set(fail, database);
      const answer = await runCall<object>(rpc, parts, { database }, () =>
        answerTo(request, database),
      );
      if (!streams.has(fail)) return;
      if (parts.faults.roll('close-stream', { rpc, resource: database }))
        throw new RpcError(status.UNAVAILABLE, `fault: ${rpc} was closed`);
      call.write({ ...answer, streamToken: Buffer.from(String(position++)) });
    };
    const finish = () => {
      if (streams.delete(fail)) call.end();
    };

    streams.set(fail, '');
    call.on('data', (request: WriteRequest) => {
      requests = requests.then(() => take(request)).catch(fail);
    });
    call.on('end', () => {
      requests = requests.then(finish);
    });
    call.on('cancelled', () => streams.delete(fail));
  };

  return {
    open,
    /** Ends the streams of a database, or all, with UNAVAILABLE. */
    end(only?: string): void {
      for (const [fail, database] of streams)
        if (only === undefined || only === database)
          fail(new RpcError(status.UNAVAILABLE, 'the stream was closed'));
    },
  };
}

function checkFirst({ database, streamId, writes }: WriteRequest): string {
  checkDatabase(database);
  if (writes.length > 0)
    throw invalidArgument('the first request of a write stream may hold no writes');
  if (streamId !== '') throw unimplemented('resuming a write stream by its stream_id');
  return database;
}

function checkFurther({ database }: WriteRequest, known: string): string {
  if (database !== '' && database !== known)
    throw invalidArgument(`database is "${database}"; this stream writes to "${known}"`);
  return known;
}
