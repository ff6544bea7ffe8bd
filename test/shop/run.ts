import { check, type FaultName } from './check.ts';
import { controls, unpaidAfter } from './controls.ts';
import { crashingMessage, hangingMessage } from './incidents/bad-messages.ts';
import { kills } from './incidents/kills.ts';
import { addSubscription } from './incidents/late-subscription.ts';
import { paymentOutage } from './incidents/outage.ts';
import { restores } from './incidents/restores.ts';
import { upgrade } from './incidents/upgrade.ts';
import { install } from './packages.ts';
import { settle } from './settle.ts';
import { confirm, openStage, type Stage, type StageOptions } from './stage.ts';
import { readTables } from './tables.ts';

export type RunOptions = Omit<StageOptions, 'first' | 'current' | 'instances'> & {
  readonly controlNames: readonly FaultName[];
};

const badMessages = (stage: Stage) =>
  Promise.all([hangingMessage(stage), crashingMessage(stage), stage.traffic(12)]);

const incidents: Readonly<Record<string, (stage: Stage) => Promise<unknown>>> = {
  'an upgrade from 0.3.0': upgrade,
  'a new subscription': addSubscription,
  kills,
  'a payment outage': paymentOutage,
  'a hanging and a crashing message': badMessages,
  'a restore of each Postgres database': restores,
};

/**
 * Runs the shop through all incidents, or through the deliberate damage that `controlNames`
 * selects.
 * @returns the ids of the orders with each fault, and what else went wrong
 * @throws Error if an incident did not happen, or if a single command did not end it
 */
export async function runShop({ controlNames, ...options }: RunOptions) {
  const hasControls = controlNames.length > 0;
  const steps = hasControls
    ? Object.entries(controls).filter(([name]) => controlNames.some((chosen) => chosen === name))
    : Object.entries(incidents);
  const current = install('current');
  const stage = await openStage({
    ...options,
    current,
    first: hasControls ? current : install('0.3.0'),
    instances: hasControls
      ? { orders: 1, billing: 1, shipping: 1 }
      : { orders: 2, billing: 3, shipping: 2 },
  });
  const progress = setInterval(() => stage.say(stage.progress()), 15_000);
  try {
    for (const [name, step] of steps) {
      stage.say(`== ${name}, after ${stage.customers.accepted.length} orders`);
      await step(stage);
    }
    await stage.traffic('rest');
    stage.say('== all orders are placed');
    await settle(
      stage,
      controlNames.reduce((sum, name) => sum + (unpaidAfter[name] ?? 0), 0),
    );
    const complaints = hasControls ? [] : await complaintsOf(stage);
    const tables = await readTables(stage);
    const cancelled = Object.values(tables.parcels).filter((one) => one.reminder === 'cancelled');
    stage.say(
      `${tables.payments.length} payments, ${tables.points.length} points, ${tables.shipments.length} parcels, ${cancelled.length} reminders cancelled and ${tables.mails.length} sent, ${stage.expected.rolledBack.size} orders rolled back`,
    );
    if (!hasControls)
      confirm(cancelled.length > 0 && tables.mails.length > 0, 'reminders are cancelled and sent');
    return {
      orders: stage.customers.accepted.length,
      faults: check(tables, stage.expected),
      commands: stage.operator.commandCount(),
      complaints,
    };
  } finally {
    clearInterval(progress);
    await Promise.all(stage.added.map((service) => service.stop()));
    await stage.stop();
  }
}

/**
 * Lists the problems at the end of a run that the shop's tables do not show, such as findings of
 * `doctor`, crashed processes and denied permissions.
 */
async function complaintsOf({ operator, services, added, cloud, say }: Stage): Promise<string[]> {
  const complaints: string[] = [];
  for (const name of ['orders', 'billing', 'shipping'] as const)
    for (const { what, why, deadLetters } of await operator.doctor(name)) {
      const text = `doctor on ${name}: ${what}: ${why}`;
      // These dead letters are expected: they are the messages that a database restore has rolled
      // back (docs/recovery.md).
      if (/^(sequenceReused|oldEpoch)$/.test(deadLetters?.reason ?? '')) say(text);
      else complaints.push(text);
    }
  for (const { name, deaths } of [...Object.values(services), ...added])
    for (const how of deaths)
      if (how !== 'SIGKILL') complaints.push(`a process of ${name} ended with ${how}`);
  for (const { account, permission, resource } of cloud.emulator.permissionsDenied())
    complaints.push(`${account} was denied ${permission} on ${resource}`);
  return complaints;
}
