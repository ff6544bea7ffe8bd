import { attribute } from '../../../../src/shared/core/message.ts';
import { untilDone } from '../../engine/retry-until-done.ts';
import { topics } from '../../toolkit/settings.ts';
import { startMs } from '../basic/plan.ts';
import { keyOf } from './outcome.ts';
import { type InstructionName, type Item, messageNames } from './plan.ts';
import type { World } from './run.ts';

export const isMessage = (name: InstructionName): boolean =>
  messageNames.some((one) => one === name);

/** The messages of an item, in the order of their sequence numbers. */
export const messagesOf = ({ steps }: Item): InstructionName[] => [
  ...new Set(steps.map(({ name }) => name).filter(isMessage)),
];

const numbered = ({ id, atMs, isNumbered }: Item, sequence: number): Record<string, string> =>
  isNumbered
    ? {
        [attribute.stream]: id,
        [attribute.epoch]: String(startMs + atMs),
        [attribute.sequence]: String(sequence),
      }
    : {};

const absoluteDueMs = ({ atMs, delayMs }: Item): number => startMs + atMs + delayMs;

function attributesOf(item: Item, name: InstructionName): Record<string, string> {
  if (!isMessage(name)) return { [attribute.cancel]: item.id };
  return {
    [attribute.delayId]: item.id,
    ...(item.isRelative
      ? { [attribute.delayMs]: String(item.delayMs) }
      : { [attribute.deliverAt]: new Date(absoluteDueMs(item)).toISOString() }),
    ...numbered(item, messagesOf(item).indexOf(name) + 1),
  };
}

/** A publisher without the toolkit. It repeats a publish that fails, which may add further copies. */
export async function publish(world: World, item: Item): Promise<void> {
  const { apps, broker, seen, time, tell } = world;
  const { id } = item;
  const send = async (topic: string, key: string, attributes: Record<string, string>) => {
    const outgoing = {
      data: Buffer.from(key),
      attributes: { [attribute.key]: key, ...attributes },
    };
    const [messageId = ''] = await broker.publisher.publish(topic, [outgoing]);
    tell(() => `${key} is published as message ${messageId}`);
    return messageId;
  };
  const untilSent = (what: string, work: () => Promise<unknown>) =>
    untilDone(
      world,
      `publisher of ${what}`,
      () => apps,
      ({ machine }) => machine.call(`the publish of ${what}`, work),
    );
  for (const [index, { name, afterMs }] of item.steps.entries()) {
    await time.pause(afterMs);
    await untilSent(`step ${index + 1} of ${id}`, async () => {
      const dueAtMs = item.isRelative ? time.nowMs() + item.delayMs : absoluteDueMs(item);
      const messageId = await send(topics.delayed, keyOf(id, name), attributesOf(item, name));
      seen.copies.push({
        id,
        name,
        messageId,
        dueAtMs: isMessage(name) ? dueAtMs : Number.POSITIVE_INFINITY,
        arrivedAtMs: Number.POSITIVE_INFINITY,
        ackedAtMs: Number.POSITIVE_INFINITY,
      });
    });
  }
  const follower = keyOf(id, 'follower');
  if (item.isNumbered)
    await untilSent(follower, () =>
      send(topics.orders, follower, numbered(item, messagesOf(item).length + 1)),
    );
  seen.accepted.add(item);
}
