import { expect, onTestFinished, test } from 'vitest';
import { firestoreFifoStore } from '../../../src/shared/backends/firestore/fifo.ts';
import { ack } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { withoutPauses } from '../../support/time/clocks.ts';
import { gate, manualSystem } from '../../support/time/manual-system.ts';
import {
  deliverAll,
  type StreamHandler,
  summing,
  transactionalStreams,
  writing,
} from '../support/emulator-transactional-fifo.ts';

const { time, ...manual } = manualSystem();
const system = { ...manual, clock: withoutPauses(time) };
const databases = await firestoreDatabases(time);
const processed = (count: number) => Array(count).fill(ack('processed'));

/** Shorter than the 60 s after which Firestore ends an idle transaction and frees its locks. */
const leaseMs = 15_000;
const renewEveryMs = leaseMs / 3;

test('a process that dies in a transaction holds the cursor only until its lease expires', async () => {
  const { db, client, process, cursor } = transactionalStreams(databases, system);
  const dead = client();
  const begun = gate();
  const hangs = process(
    async (_, { transaction }) => {
      await transaction.get(db.doc('accounts/a'));
      begun.open();
      await new Promise(() => {});
    },
    // This clock never advances, so the process never renews its lease.
    { system: { ...system, clock: manualSystem().clock }, options: { leaseMs } },
    dead,
  );
  void deliverAll(hangs, [1]);
  await begun.opened;
  expect(await cursor()).toMatchObject({ last: 0, leaseMs, runId: expect.stringMatching(/./) });
  await time.advance(leaseMs + 1);
  expect(await deliverAll(process(writing(db)), [1])).toEqual(processed(1));
  expect((await cursor())?.last).toBe(1);
});

test('lease renewals with lost responses never move the cursor back', async () => {
  const { client, process, cursor } = transactionalStreams(databases, system);
  const over = client();
  const store = firestoreFifoStore(over, system.clock);
  let puts = 0;
  let renewed = gate();
  const put: typeof store.put = async (...args) => {
    const answer = await store.put(...args);
    if (++puts === 1) return answer;
    renewed.open();
    throw new ToolkitError('STORE_UNAVAILABLE', 'no answer');
  };
  const renewing: StreamHandler = async (message, own) => {
    await summing(over)(message, own);
    // Forces one lease renewal per transaction, while the transaction handles its first message.
    if ((await cursor())?.last !== Number(message.attributes['ptk-seq']) - 1) return;
    renewed = gate();
    await time.advance(renewEveryMs);
    await renewed.opened;
  };
  const lasts: number[] = [];
  onTestFinished(
    over.doc('ptk-cursors/c~s').onSnapshot((snapshot) => lasts.push(snapshot.get('last') ?? 0)),
  );
  const handle = process(renewing, { store: { ...store, put }, options: { leaseMs } }, over);
  expect(await deliverAll(handle, [5, 4, 3, 2, 1])).toEqual(processed(5));
  await expect.poll(() => lasts.at(-1)).toBe(5);
  expect([lasts.toSorted((a, b) => a - b), puts > 5, (await cursor())?.runId]).toEqual([
    lasts,
    true,
    '',
  ]);
});
