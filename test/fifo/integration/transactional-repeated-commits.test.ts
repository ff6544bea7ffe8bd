import type { Transaction } from '@google-cloud/firestore';
import { expect, onTestFinished, test } from 'vitest';
import { ack, deadLetter, nack } from '../../../src/shared/core/delivery.ts';
import { retry } from '../../../src/shared/failures/retries/verdict.ts';
import type { FifoStore } from '../../../src/shared/fifo/store.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { storeUnderTest } from '../../support/databases/store-under-test.ts';
import { userData } from '../../support/databases/user-data.ts';
import { transactionalFifo } from '../../support/setups/connect-fifo.ts';
import { context, numbered } from '../../support/setups/memory-fifo-processes.ts';
import { withoutPauses } from '../../support/time/clocks.ts';
import { gate, manualSystem } from '../../support/time/manual-system.ts';
import { patientSystem } from '../../support/time/patient-system.ts';
import { deliverAll } from '../support/emulator-transactional-fifo.ts';

const { time, ...manual } = manualSystem();
const system = { ...manual, clock: withoutPauses(time) };
const databases = await firestoreDatabases(time);
const leaseMs = 15_000;
const renewEveryMs = leaseMs / 3;
const storeTimeoutMs = 5_000;

/** Sets up a consumer whose handler writes one record and then calls `finish`. */
async function consumer(
  finish: (seq: number) => unknown,
  intercept = (cursors: FifoStore) => cursors,
) {
  const { projectId, client } = databases.open();
  const firestore = client();
  const { store, records, ready, close } = storeUnderTest({
    projectId,
    system: patientSystem,
    firestore: () => firestore,
    time,
  });
  onTestFinished(close);
  await ready();
  const data = userData({ projectId, firestore });
  const runs: number[] = [];
  const handle = transactionalFifo({
    consumer: 'c',
    store: intercept(store.cursors),
    transactions: store.cursorTransactions,
    records: store.records,
    batchTransactions: store.batchTransactions,
    system,
    log: silentLog,
    deadLetters: keptDeadLetters(),
    options: { leaseMs, storeTimeoutMs, holdMs: 30_000, commitEvery: 10 },
  })(async ({ attributes }, { transaction }) => {
    const seq = Number(attributes['ptk-seq']);
    runs.push(seq);
    await data.create(`effects/${seq}`, { seq }, transaction as Transaction);
    return finish(seq);
  });
  const state = async () => {
    const written = await Promise.all([...new Set(runs)].map((seq) => data.get(`effects/${seq}`)));
    const [cursor] = await records('ptk-cursors');
    return {
      runs,
      effects: written.flatMap((effect) => effect?.seq ?? []),
      cursor,
      parked: await records('ptk-parked'),
    };
  };
  return { handle, runs, state };
}

/**
 * Delivers these sequence numbers. During the first handler call, the write that renews the lease
 * times out, but the database still applies that write before the transaction commits.
 */
async function withLateRenewal(
  numbers: readonly number[],
  finish: (seq: number) => unknown = () => {},
) {
  const [late, landed] = [gate(), gate()];
  let puts = 0;
  const { handle, runs, state } = await consumer(
    async (seq) => {
      if (runs.length === 1) {
        await time.advance(renewEveryMs + storeTimeoutMs);
        late.open();
        await landed.opened;
      }
      return finish(seq);
    },
    (cursors) => ({
      ...cursors,
      async put(...args) {
        if (++puts !== 2) return cursors.put(...args);
        await late.opened;
        return cursors.put(...args).finally(landed.open);
      },
    }),
  );
  return { verdicts: await deliverAll(handle, numbers), ...(await state()) };
}

test('a late renewal that fails the commit uses no attempt: the handler runs again, and its writes commit', async () => {
  expect(await withLateRenewal([1])).toMatchObject({
    verdicts: [ack('processed')],
    runs: [1, 1],
    effects: [1],
    cursor: { last: 1, attempts: 0 },
  });
});

test.for([
  ['failed', () => Promise.reject(new Error('down')), nack('failed'), { last: 1, attempts: 1 }],
  [
    'asked for a retry',
    () => retry({ delayMs: 60_000 }),
    ack('parked'),
    { last: 1, attempts: 0, wait: { seq: 2 } },
  ],
  [
    'returned a dead letter',
    () => deadLetter('refused', 'no'),
    ack('skipped'),
    { last: 2, attempts: 0 },
  ],
] as const)(
  'after a late renewal, a handler that %s is not called again',
  async ([, finish, verdict, cursor]) => {
    expect(await withLateRenewal([1, 2], (seq) => seq === 2 && finish())).toMatchObject({
      verdicts: [ack('processed'), verdict],
      runs: [1, 2, 1],
      effects: [1],
      cursor,
    });
  },
);

test('a handler that asked for a retry is not called again if its message is too large to park', async () => {
  const { handle, state } = await consumer(() => retry({ delayMs: 60_000 }));
  const verdict = await handle({ ...numbered(1), data: Buffer.alloc(2_000_000) }, context());
  expect({ verdict, ...(await state()) }).toMatchObject({
    verdict: { kind: 'nack' },
    runs: [1],
    effects: [],
    parked: [],
    cursor: { last: 0, attempts: 0, wait: { seq: 1 } },
  });
});
