import { totalOf } from '../../../../src/operator/erase/pass.ts';
import type { Delivered } from '../../../../src/runtime/context/message.ts';
import { attribute } from '../../../../src/shared/core/message.ts';
import { pause } from '../../../../src/shared/core/time.ts';
import { untilStarted } from '../../fakes/platform.ts';
import { extensionOptionOf } from '../../toolkit/connect.ts';
import { gapTimeoutMs } from '../../toolkit/settings.ts';
import { minute } from '../basic/plan.ts';
import { subscriptionPath, topicPath } from '../teams/names.ts';
import { type RemovalAct, subscriptionName } from './plan.ts';
import type { World } from './run.ts';
import { connectTo } from './service.ts';
import type { Give } from './terminal.ts';

// A second consumer of the topic, which is retired, removed, and later used again.

/** This name is a prefix of the other consumer's name. */
const consumer = subscriptionName.slice(0, -1);
const path = subscriptionPath('legacy');

/** The paths of the documents that name a consumer in their id or their fields. */
function documentsOf({ documents }: World, name: string, only?: readonly string[]): string[] {
  return [...documents.collections]
    .filter(([collection]) => only?.includes(collection) ?? true)
    .flatMap(([collection, all]) =>
      [...all]
        .filter(
          ([id, { fields }]) =>
            id.split('~').includes(name) || JSON.stringify(fields).includes(`"${name}"`),
        )
        .map(([id]) => `${collection}/${id}`),
    );
}

/** No worker deletes from these collections. */
const lasting = ['ptk-cursors', 'ptk-dead-letters', 'ptk-services', 'ptk-consumers'];

/**
 * @returns a function that lists the consumer's permanent documents that were deleted since this
 *   call
 */
function watchLosses(world: World, name: string): () => string[] {
  const before = documentsOf(world, name, lasting);
  return () => before.filter((one) => !documentsOf(world, name, lasting).includes(one));
}

/**
 * Creates the subscription and its worker. The first consumer's handler keeps failing on some
 * messages, so that there are dead letters, stored retries, blocked streams and parked messages to
 * remove.
 */
export function startConsumer(world: World, isLater: boolean) {
  const { broker, seen, plan } = world;
  const { leaseMs, storeTimeoutMs } = plan.setup;
  broker.subscribe({
    name: path,
    topic: topicPath('orders'),
    isPush: false,
    ackDeadlineMs: leaseMs,
    hidesAttempts: true,
  });
  const machine = world.startMachine(isLater ? 'later' : 'retired', 0, false);
  const limit = { maxAttempts: isLater ? 20 : 2 };
  const { host, toolkit } = connectTo(world, machine, false, () => ({ dedup: limit, fifo: limit }));
  const handle = async (message: Delivered) => {
    const [id, stream] = [message.text(), message.attributes[attribute.stream]];
    const seq = Number(message.attributes[attribute.sequence] ?? 0);
    await pause(machine.system.clock, 100);
    if (isLater) seen.removal.laterRuns.push({ id, stream, seq });
    else if (id.endsWith('3')) return machine.library.retry({ delayMs: 60 * minute });
    else if (id.endsWith('2')) throw new Error('this message always fails');
    return undefined;
  };
  const layer = { leaseMs, storeTimeoutMs };
  const started = untilStarted(host, 'subscribe', () =>
    toolkit.subscribe(path, handle, {
      consumer,
      topic: 'orders',
      dedup: layer,
      fifo: { ...layer, gapTimeoutMs, startAt: 1 },
      ...extensionOptionOf(machine),
    }),
  );
  return { machine, toolkit, started };
}

export type Retired = ReturnType<typeof startConsumer>;

/** @param repeat gives a command until one of its processes has succeeded */
export async function performRemoval(
  world: World,
  retired: Retired,
  act: RemovalAct,
  repeat: (give: Give) => Promise<void>,
): Promise<void> {
  const { broker, time } = world;
  const { removal } = world.seen;
  const remove = async (force: boolean) => {
    const result = { isRefused: false, deleted: 0 };
    await repeat(async (_, operator) => {
      const answer = await (await operator.removals()).consumer(consumer, {
        isPreview: false,
        force,
      });
      result.isRefused = answer.isRefused;
      if (answer.isRefused) return;
      result.deleted += totalOf(answer);
      if (answer.left[0]) throw new Error(answer.left[0].why);
    });
    return result;
  };
  switch (act.kind) {
    case 'removeInUse': {
      await retired.started;
      const lost = watchLosses(world, consumer);
      const hasRecords = documentsOf(world, consumer).length > 0;
      const { isRefused, deleted } = await remove(false);
      // A worker that has stored nothing yet is invisible to the command, and has nothing to lose.
      if (hasRecords || deleted > 0) removal.inUse.push({ isRefused, deleted, lost: lost() });
      break;
    }
    case 'retire':
      if (act.isPaused) await repeat(({ subscriptions }) => subscriptions.pause(path));
      if (!act.isKilled) await Promise.race([retired.toolkit.close(), time.pause(minute)]);
      retired.machine.kill();
      broker.unsubscribe(path);
      // The worker's last writes may still be in flight.
      await time.pause(2 * minute);
      break;
    case 'remove': {
      const found = documentsOf(world, consumer);
      const lost = watchLosses(world, subscriptionName);
      // The worker counts as running for 15 minutes, and a failed look-up as an existing subscription.
      while ((await remove(act.force)).isRefused) await time.pause(minute);
      const left = documentsOf(world, consumer);
      const { deleted } = await remove(true);
      removal.done.push({ found, left, lostByOther: lost(), deletedAgain: deleted });
      break;
    }
    default:
      startConsumer(world, true);
      broker.seek(path);
      if (act.isRedelivered) broker.seek(subscriptionPath(subscriptionName));
  }
}
