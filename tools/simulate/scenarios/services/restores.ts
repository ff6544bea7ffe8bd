import { firestoreStore } from '../../../../src/shared/backends/firestore/store.ts';
import { createOrigin } from '../../../../src/shared/outbox/origin.ts';
import { startMs } from '../basic/plan.ts';
import { subscriptionPath } from '../teams/names.ts';
import type { Restore, ServiceName } from './plan.ts';
import type { World } from './run.ts';

/** The record that names a service's database. */
export function originOf(world: World, service: ServiceName) {
  const { system } = world.startMachine(`tools of ${service}`, 0, false);
  const store = firestoreStore(world.databases[service].client, world.time);
  const log = { debug() {}, info() {}, warn() {}, error() {} };
  return createOrigin({ store, system, log, retentionDays: undefined });
}

/** Does to the publisher's database what `pubsub-toolkit restored` does. */
export async function confirmRestore(world: World): Promise<void> {
  world.tell(() => 'the operator confirms the restore');
  world.seen.confirmedAtMs.push(world.sinceMs());
  await originOf(world, 'sales').confirmRestore();
}

/** Takes the backup, restores it, and lets the operator follow up. */
export async function runRestore(world: World, restore: Restore): Promise<void> {
  const { plan, seen, time, apps, broker, tell } = world;
  const { service, backupAtMs, atMs, followUpAtMs } = restore;
  const database = world.databases[service];
  const until = (ms: number) => time.pause(startMs + ms - time.nowMs());
  if (backupAtMs !== undefined) {
    await until(backupAtMs);
    tell(() => `the database of ${service} is backed up`);
  }
  const applyBackup = database.documents.backUp();
  const [numberings, effects] = [seen.numberings.length, seen.effects.length];

  await until(atMs);
  tell(() => `the database of ${service} is ${backupAtMs === undefined ? 'wiped' : 'restored'}`);
  for (const app of restore.stopsProcesses ? [...apps] : []) {
    if (app.service !== service || !app.machine.isAlive()) continue;
    if (app.isOpen()) world.strike({ kind: 'kill', place: app.place, forMs: 1_000 }, app.machine);
    else app.machine.kill();
  }
  database.restores += 1;
  if (backupAtMs === undefined) database.wipes += 1;
  applyBackup();
  for (const numbering of seen.numberings.slice(numberings))
    numbering.isRolledBack ||= numbering.item.service === service;
  // A handler's work is in the subscriber's database, with or without a transaction.
  if (service === 'billing') seen.undone.push(...seen.effects.splice(effects));

  if (followUpAtMs === undefined) return;
  await until(followUpAtMs);
  if (service === 'billing')
    for (const { name } of plan.setup.subscribers) broker.seek(subscriptionPath(name));
  else await confirmRestore(world);
}
