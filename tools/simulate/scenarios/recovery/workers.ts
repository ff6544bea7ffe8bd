import type { StandardSchema } from '../../../../src/runtime/consume/standard-schema.ts';
import { pause } from '../../../../src/shared/core/time.ts';
import { effectsCollection } from '../../checks/exactly-once.ts';
import type { Machine } from '../../engine/machine.ts';
import { handlerStops } from '../../engine/process-faults.ts';
import { untilDone } from '../../engine/retry-until-done.ts';
import type { Host } from '../../toolkit/ports.ts';
import { gapTimeoutMs } from '../../toolkit/settings.ts';
import { subscriptionName } from '../outage/plan.ts';
import { openIn, type Program } from '../outage/service.ts';
import { subscriptionPath } from '../teams/names.ts';
import { about, idIn, lettersAt } from './outcome.ts';
import type { Deployment, Flaw, Item } from './plan.ts';
import type { World } from './run.ts';

function flawOf({ items, deployed }: World, id: string): Flaw['kind'] | undefined {
  const { flaw } = items.get(id) ?? {};
  return flaw?.versions.includes(deployed.version) ? flaw.kind : undefined;
}

const schemaOf = (world: World, machine: Machine): StandardSchema<unknown, unknown> => ({
  '~standard': {
    version: 1,
    vendor: 'simulator',
    validate(value) {
      const id = String(value);
      world.seen.attempts.push({ id, machine, beganAtMs: world.sinceMs() });
      if (flawOf(world, id) !== 'schema') return { value };
      world.tell(() => `${machine.name}: the schema rejects ${id}`);
      return { issues: [{ message: 'unknown value' }] };
    },
  },
});

function handlerOf(world: World, { machine, firestore }: Host, place: number): Program['handle'] {
  const { seen, sinceMs, tell } = world;
  const dice = world.diceOf(`handler in ${machine.name}`);
  const mayStop = handlerStops(world, { machine, place }, dice);
  return async ({ data }, { signal, transaction }) => {
    const [id, beganAtMs] = [idIn(data), sinceMs()];
    const claim = about(lettersAt(seen, beganAtMs), id).find(({ runId }) =>
      runId.startsWith(`${machine.name}-`),
    );
    const run = { id, machine, beganAtMs, claimedAtMs: claim?.atMs ?? beganAtMs };
    const index = seen.runs.push(run) - 1;
    const say = (what: string) => tell(() => `${machine.name}: ${what} ${run.id}`);
    const flaw = flawOf(world, run.id);
    say('begins');
    const isSlow = world.isTroubled() && dice.strikes('slow handler', world.plan.handler.slow);
    await pause(machine.system.clock, dice.below(isSlow ? 10_000 : 1_500));
    if (flaw) say('fails on');
    if (flaw === 'declines') return machine.library.deadLetter('refused', 'declined');
    if (flaw === 'throws') throw new Error('a bug of this version');
    await mayStop('before its effect');
    signal.throwIfAborted();
    say('has handled');
    if (transaction) transaction.set(firestore.doc(`${effectsCollection}/${index}`), { index });
    else seen.effects.push({ ...run, atMs: sinceMs() });
    await mayStop('after its effect');
    return undefined;
  };
}

export function programOf(world: World, host: Host, place: number): Program {
  const { transaction, onPoison, attempts, backOffMs, leaseMs } = world.plan.setup;
  const layer = { leaseMs, storeTimeoutMs: leaseMs / 10 };
  const limit = { maxAttempts: attempts };
  const options = {
    transaction,
    schema: schemaOf(world, host.machine),
    dedup: layer,
    fifo: { ...layer, gapTimeoutMs, onPoison },
    ...(backOffMs !== undefined && { retry: { attempts, minMs: backOffMs, maxMs: backOffMs } }),
  };
  const limits = backOffMs === undefined ? { dedup: limit, fifo: limit } : {};
  return { handle: handlerOf(world, host, place), options, limits };
}

/** While no worker runs, the platform rejects each push, which uses a delivery attempt. */
export function deploy(world: World, { version, downMs }: Deployment): void {
  const { broker, time, plan } = world;
  world.tell(() => `the ${version} version is deployed`);
  world.deployed.version = version;
  if (downMs === 0) return;
  for (const { place } of openIn(world)) world.strike({ kind: 'restart', place, forMs: downMs });
  if (plan.setup.delivery === 'pull') return;
  const detach = broker.attach(subscriptionPath(subscriptionName), {
    machine: world.startMachine(`platform-${version}`, 0, false),
    receive: (_, answer) => answer('nack', '503'),
  });
  time.at(time.nowMs() + downMs, detach);
}

export async function publish(world: World, { id, key, stream, orderingKey }: Item): Promise<void> {
  await untilDone(
    world,
    `publisher of ${id}`,
    () => openIn(world),
    ({ toolkit, machine }) => {
      const details = [stream ?? orderingKey ?? [], key === id ? [] : `under key ${key}`].flat();
      world.tell(() => `${machine.name}: publishes ${[id, ...details].join(' ')}`);
      return toolkit.publish('orders', { key, text: JSON.stringify(id), stream, orderingKey });
    },
  );
  world.seen.accepted.set(id, world.sinceMs());
}
