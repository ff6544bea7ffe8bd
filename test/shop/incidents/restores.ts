import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { subscriptionOf } from '../../../examples/shop/local/cloud.ts';
import { findPostgresDirectory } from '../../../tools/scripts/servers/find-program.ts';
import { confirm, type Stage } from '../stage.ts';
import { idsIn } from '../tables.ts';

type Database = 'orders' | 'billing';
const tableOf = { orders: 'orders', billing: 'payments' } as const;
const subscriptionsOf = {
  orders: ['paid-orders', 'overdue-orders'],
  billing: ['billing', 'loyalty'],
};

const postgresProgram = (name: string, ...args: string[]) =>
  promisify(execFile)(join(findPostgresDirectory() ?? '', name), args);

/**
 * Dumps both databases while orders flow, and later restores one after the other. The second restore
 * therefore goes back to before the first.
 */
export async function restores(stage: Stage): Promise<void> {
  const databases = stage.shuffled(['orders', 'billing'] as const);
  const [backups] = await Promise.all([
    Promise.all(databases.map((database) => backUp(stage, database))),
    stage.traffic(2),
  ]);
  for (const backup of backups) {
    const before = stage.customers.accepted.length;
    await stage.traffic(4);
    const newer = new Set(stage.customers.accepted.slice(before).map(({ id }) => id));
    await stage.until('an order is newer than the dump', async () =>
      (await idsIn(stage, tableOf[backup.database])).some((id) => newer.has(id)),
    );
    await restore(stage, backup);
  }
}

async function backUp({ cloud, current, databases }: Stage, database: Database) {
  const file = join(current.folder, `${database}.dump`);
  // The publish time of the oldest unacked message. A real operator would read the backlog's age in
  // Cloud Monitoring, and add a margin.
  const backlogStartMs = subscriptionsOf[database]
    .flatMap((name) => cloud.emulator.pubsub.messages(subscriptionOf(name)))
    .reduce(
      (least, { message }) => Math.min(least, Number(message.publishTime.seconds) * 1_000),
      Date.now(),
    );
  await postgresProgram('pg_dump', '--format=custom', `--file=${file}`, databases.urlOf(database));
  return { database, file, seekTo: new Date(backlogStartMs - 10_000) };
}

/** Follows docs/recovery.md. Customers keep ordering meanwhile. */
async function restore(
  stage: Stage,
  { database, file, seekTo }: Awaited<ReturnType<typeof backUp>>,
): Promise<void> {
  const { databases, operator } = stage;
  const isBilling = database === 'billing';
  const services = isBilling ? [stage.services.billing, ...stage.added] : [stage.services.orders];
  const table = tableOf[database];
  const traffic = stage.traffic(2);
  await Promise.all(services.map((service) => service.stop()));

  const before = await idsIn(stage, table);
  await databases.query('postgres', `DROP DATABASE ${database} WITH (FORCE)`);
  await postgresProgram('pg_restore', '--create', `--dbname=${databases.urlOf('postgres')}`, file);
  const after = new Set(await idsIn(stage, table));
  const rolledBack = before.filter((id) => !after.has(id));
  confirm(after.size > 0 && rolledBack.length > 0, `the restore of ${database} rolled rows back`);
  stage.say(`the restore of ${database} rolled back ${rolledBack.length} ${table}`);
  if (!isBilling) for (const id of rolledBack) stage.expected.rolledBack.add(id);

  const command = operator.restoredCommand(seekTo);
  await operator.recover(`the restore of ${database}`, database, command);
  await Promise.all([traffic, ...services.map((service) => service.start(stage.current.folder))]);
}
