import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import pg from 'pg';
import type { Toolkit } from '../../../../src/connect/api.ts';
import { connect } from '../../../../src/entry/index.ts';
import { postgres } from '../../../../src/entry/postgres.ts';
import { projectId } from '../sides.ts';

export type Servers = {
  readonly pubsub: string;
  readonly firestore: string;
  readonly postgresUrl?: string;
};

export type Instance = {
  readonly ptk: Pick<Toolkit<unknown>, 'subscribe'> & Pick<Toolkit<never>, 'publish'>;
  /** Firestore RPCs and Postgres round trips so far, including those of background work. */
  calls(): number;
  close(): Promise<void>;
};

/** A monotonic clock that all processes of a machine share. */
export const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;

const requestChannel = 'http2.client.stream.created';

/** `connect` with default settings. A process can count the calls of one instance at a time. */
export async function openInstance({ pubsub, firestore, postgresUrl }: Servers): Promise<Instance> {
  let calls = 0;
  const countRpc = (event: unknown) => {
    if (Object(event).headers[':path'].startsWith('/google.firestore.')) calls += 1;
  };
  // The toolkit's own pools inherit this class with the other options.
  class Client extends pg.Client {
    constructor(config?: pg.ClientConfig) {
      super(config);
      this.connection.on('readyForQuery', () => (calls += 1));
    }
  }
  subscribe(requestChannel, countRpc);
  const previousEnv = { ...process.env };
  Object.assign(process.env, { PUBSUB_EMULATOR_HOST: pubsub, FIRESTORE_EMULATOR_HOST: firestore });
  const pool = postgresUrl ? new pg.Pool({ connectionString: postgresUrl, Client }) : undefined;
  const ptk = pool
    ? await connect({ projectId, database: postgres(pool) })
    : await connect({ projectId });
  return {
    ptk,
    calls: () => calls,
    async close() {
      await ptk.close();
      await pool?.end();
      unsubscribe(requestChannel, countRpc);
      Object.assign(process.env, previousEnv);
    },
  };
}
