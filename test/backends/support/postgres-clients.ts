import { afterAll, beforeAll, onTestFinished } from 'vitest';
import type { ConnectOptions, Toolkit } from '../../../src/connect/api.ts';
import { connect } from '../../../src/connect/connect.ts';
import { type Emulator, startEmulator } from '../../../src/entry/emulator.ts';
import type { Database } from '../../../src/entry/postgres.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import { stretchSystemTimeouts } from '../../support/time/patient-system.ts';

/**
 * Starts one emulator for a file whose tests each bring their own Postgres client. Each toolkit
 * instance gets a new project, and is closed after its test.
 */
export function clientConnections() {
  let emulator: Emulator;
  beforeAll(async () => {
    emulator = await startEmulator();
  });
  afterAll(() => emulator.close());
  return async <Transaction>(
    database: Database<Transaction>,
    options: ConnectOptions<Transaction> = {},
  ): Promise<Toolkit<Transaction>> => {
    stretchSystemTimeouts(6_000);
    const ptk = await connect({
      projectId: newProjectId(),
      emulator,
      log: silentLog,
      ...options,
      database,
    });
    onTestFinished(() => ptk.close());
    return ptk;
  };
}

/**
 * Subscribes to `orders`.
 * @returns resolves to the messages that were handled, once nothing more is due
 */
export async function handledOrders<Transaction>(ptk: Toolkit<Transaction>) {
  const handled: { key: string | undefined; stream: string | undefined; data: Buffer }[] = [];
  await ptk.subscribe(
    'billing',
    ({ key, stream, data }) => void handled.push({ key, stream, data: Buffer.from(data) }),
    {
      topic: 'orders',
    },
  );
  const messages = () => ptk.settled().then(() => handled);
  return { messages, keys: async () => (await messages()).map(({ key }) => key) };
}

/**
 * The entry that `handledOrders` is expected to return for a message. `name` is its key, its stream
 * and the end of its binary data.
 */
export const binaryMessageNamed = (name: string) => ({
  key: name,
  stream: name,
  data: Buffer.from([0, 255, ...Buffer.from(name)]),
});
