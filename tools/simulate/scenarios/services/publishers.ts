import { errorCodeOf } from '../../../../src/shared/core/errors.ts';
import { untilDone } from '../../engine/retry-until-done.ts';
import { startMs } from '../basic/plan.ts';
import type { App } from './apps.ts';
import type { Item } from './plan.ts';
import type { World } from './run.ts';

/** The key of the next rolled-back message of the stream, if keys recur after the restore. */
function keyOf({ plan, seen }: World, item: Item, reused: Set<string>): string {
  if (!plan.setup.restore?.reusesKeys || item.dueMs !== undefined) return item.id;
  const rolledBack = seen.numberings.find(
    ({ item: { id, service, stream, topic, dueMs }, key, isRolledBack }) =>
      isRolledBack &&
      dueMs === undefined &&
      seen.accepted.has(id) &&
      !reused.has(key) &&
      !seen.numberings.some((other) => other.key === key && !other.isRolledBack) &&
      `${service} ${stream} ${topic}` === `${item.service} ${item.stream} ${item.topic}`,
  );
  if (!rolledBack) return item.id;
  reused.add(rolledBack.key);
  seen.withReusedKey.add(item.id);
  return rolledBack.key;
}

async function publish(world: World, item: Item, key: string): Promise<void> {
  const { seen, time, tell } = world;
  const { id, service, topic, stream, dueMs, change } = item;
  const apps = () => world.openApps(service);
  const deliverAt = dueMs === undefined ? undefined : new Date(startMs + dueMs);
  const message = { key, stream, text: id, deliverAt };
  const call = async ({ toolkit, firestore, machine }: App) => {
    tell(
      () =>
        `${machine.name} is asked for ${id} under key ${key}${dueMs ? `, due at ${dueMs}` : ''}`,
    );
    try {
      await (item.inTransaction
        ? firestore.runTransaction((transaction) =>
            toolkit.publish(topic, message, { transaction }),
          )
        : toolkit.publish(topic, message));
      seen.accepted.add(id);
    } catch (error) {
      const isLeftToRelay =
        item.unpublishedUntilMs && seen.numberings.some((one) => one.item === item);
      const isKeyTaken =
        errorCodeOf(error) === 'KEY_CONFLICT' && world.plan.setup.restore?.reusesKeys;
      if (!isLeftToRelay && !isKeyTaken) throw error;
    }
  };
  await untilDone(world, `publisher of ${id}`, apps, call);
  if (!change) return;
  await time.pause(change.atMs - world.sinceMs());
  const answer = await untilDone<App, string>(
    world,
    `change of ${id}`,
    apps,
    ({ toolkit: { delays } }) =>
      change.toMs === undefined
        ? delays.cancel(`${topic}/${key}`)
        : delays.reschedule(`${topic}/${key}`, startMs + change.toMs),
  );
  tell(() => `the change of ${id} to ${change.toMs ?? 'never'} ends with: ${answer}`);
  if (answer === 'cancelled') seen.cancelled.add(id);
  if (answer === 'rescheduled') seen.rescheduled.add(id);
}

export function startPublishers(world: World): void {
  const reused = new Set<string>();
  const start = async (item: Item) => {
    await publish(world, item, keyOf(world, item, reused));
    world.seen.counts.finishedItems += 1;
  };
  for (const item of world.plan.items) world.time.at(startMs + item.atMs, () => void start(item));
}
