import { afterAll, expect, test } from 'vitest';
import { dropSchemas } from '../../support/databases/postgres-schemas.ts';
import { gateFirestore, gatePostgres } from './clients.ts';
import { consuming } from './consuming.ts';
import { createGate, resolvedMark } from './gate.ts';
import { inTransaction, publishing } from './publishing.ts';
import { openStage, type Stage } from './stage.ts';

// Compares the sequential database round trips of each way to publish or consume with the files in
// `expected/`. After an intended change, run `npx vitest run test/behaviour/round-trips -u` and
// review the difference.

const ordered = { isOrdered: true };
const hot = { ...ordered, hasBacklog: true };
const transaction = true;

const paths: Readonly<Record<string, (stage: Stage) => Promise<string[]>>> = {
  subscribe: consuming({}),
  receive: consuming({ transport: 'receive' }),
  route: consuming({ transport: 'route' }),
  transaction: consuming({ transaction }),
  'a whole batch': consuming({ transaction, batchSize: 3 }),
  'ordered subscribe': consuming(ordered),
  'ordered route': consuming({ ...ordered, transport: 'route' }),
  'ordered transaction': consuming({ ...ordered, transaction }),
  'ordered batch': consuming({ ...ordered, transaction, batchSize: 3 }),
  'hot stream': consuming(hot),
  'hot stream, transactions': consuming({ ...hot, transaction }),
  'hot stream, compact numbering': consuming({ ...hot, numbering: 'compact' }),
  'ordered publish': publishing((ptk, key) =>
    ptk.publish('orders', { key, stream: 's', json: {} }),
  ),
  'ordered publish to a new stream': publishing((ptk, key) =>
    ptk.publish('orders', { key, stream: key, json: {} }),
  ),
  'ptk.transaction, statement first': inTransaction('statement'),
  'ptk.transaction, publish first': inTransaction('publish'),
  'ptk.transaction in a stream, statement first': inTransaction('statement', 's'),
  'ptk.transaction in a stream, publish first': inTransaction('publish', 's'),
  // Each message is due in a different hour, so that it cannot share the Cloud Tasks task of an
  // earlier message.
  'delayed publish': publishing((ptk, key) =>
    ptk.publish('orders', { key, json: {}, delayMs: Number(key.slice(1)) * 3_600_000 }),
  ),
};

/**
 * With a pool of two, handlers may use only one connection, so the next message always waits for
 * that connection.
 */
const busyWorker = consuming({ transaction, hasBacklog: true, poolSize: 2 });
const pathsOn = {
  firestore: paths,
  postgres: { ...paths, 'transaction, busy worker': busyWorker },
};

/**
 * Formats a result as the number of round trips, followed by a line for each. Those after
 * `(resolved)` are not counted, because the caller does not wait for them.
 */
function rowOf(name: string, lines: readonly string[]): string {
  const awaited = lines.includes(resolvedMark)
    ? lines.slice(0, lines.indexOf(resolvedMark))
    : lines;
  const count = awaited.filter((line) => !line.startsWith('(')).length;
  return [`${name}: ${count}`, ...lines.map((line) => `    ${line}`), ''].join('\n');
}

afterAll(dropSchemas);

test.each([
  ['postgres', gatePostgres],
  ['firestore', gateFirestore],
] as const)('on %s, each path takes the expected round trips', async (database, gateClients) => {
  const gate = createGate();
  gateClients(gate);
  const rows: string[] = [];
  for (const [name, measure] of Object.entries(pathsOn[database])) {
    const stage = await openStage(database, gate);
    rows.push(rowOf(name, await measure(stage).finally(stage.close)));
  }
  await expect(rows.join('\n')).toMatchFileSnapshot(`expected/${database}.txt`);
});
