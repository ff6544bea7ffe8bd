import { FieldValue, type Firestore } from '@google-cloud/firestore';
import { ack, type VerdictHandler } from '../../../src/shared/core/delivery.ts';
import type { Meter, System } from '../../../src/shared/core/ports.ts';
import { createDedup } from '../../../src/shared/dedup/dedup.ts';
import { createInbox } from '../../../src/shared/dedup/inbox.ts';
import { firestoreInbox } from '../../../src/shared/firestore/transactions.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { unprotected, unprotectedClock, unprotectedInbox } from './controls.ts';
import { consumer, leaseMs, storeTimeoutMs, type Task } from './plan.ts';
import { type StopAt, stoppingInbox, stoppingStore } from './stops.ts';
import { collection, type Stores } from './stores.ts';
import { type Troubled, troubledInbox, troubledStore } from './troubles.ts';

export type ConsumerParts = {
  readonly db: Firestore;
  readonly stores: Stores;
  readonly system: System;
  readonly effect: () => Promise<void>;
  readonly countZombie: () => void;
};

const options = { leaseMs, storeTimeoutMs };

export const effects = 'effects';

/** The handler of one cell, with what it is guarded by. */
export async function createConsumer(
  parts: ConsumerParts,
  task: Task,
  stopAt: StopAt,
  troubled: Troubled,
): Promise<VerdictHandler> {
  return task.setup === 'inbox'
    ? inboxConsumer(parts, task, stopAt, troubled)
    : leaseConsumer(parts, task, stopAt, troubled);
}

async function leaseConsumer(
  parts: ConsumerParts,
  { setup, without, trouble, effectsAre }: Task,
  stopAt: StopAt,
  troubled: Troubled,
): Promise<VerdictHandler> {
  const { stores, effect, countZombie } = parts;
  const system = unprotectedClock(parts.system, without);
  const handle = async (signal?: AbortSignal) => {
    await stopAt('before the effect');
    if (trouble === 'frozen in its handler, before the effect') {
      await troubled.held();
      signal?.throwIfAborted();
    }
    await effect();
    await stopAt('after the effect');
  };
  if (without === 'the claim') return async () => handle().then(() => ack('processed'));
  const own = troubledStore(await stores.storeOf(setup, stopAt), trouble, troubled);
  const store = stoppingStore(unprotected(own, without, system.clock), stopAt);
  const meter: Meter = {
    record: (_, { kind }) => {
      if (kind === 'zombie') countZombie();
    },
  };
  return createDedup({
    consumer,
    store,
    system,
    log: silentLog,
    meter,
    effects: effectsAre,
    options,
  })((_, { signal }) => handle(signal));
}

function inboxConsumer(
  { db, system }: ConsumerParts,
  { cell, without, trouble }: Task,
  stopAt: StopAt,
  troubled: Troubled,
): VerdictHandler {
  const inbox = unprotectedInbox(firestoreInbox(db, system.clock, collection), without, system);
  const store = stoppingInbox(troubledInbox(inbox, trouble, troubled), stopAt);
  return createInbox({ consumer, store, system, log: silentLog, options })(
    async (_, { transaction }) => {
      await stopAt('before the write');
      if (trouble === 'frozen in its handler, before the effect') await troubled.held();
      transaction.set(
        db.collection(effects).doc(cell),
        { made: FieldValue.increment(1) },
        { merge: true },
      );
      await stopAt('after the write');
    },
  );
}
