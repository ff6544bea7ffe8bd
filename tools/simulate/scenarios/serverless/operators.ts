import type { DeadLetterRecord } from '../../../../src/shared/failures/dead-letters/store.ts';
import { untilDone } from '../../engine/retry-until-done.ts';
import { minute } from '../basic/plan.ts';
import { isOf } from '../retries/outcome.ts';
import { tick } from './callers.ts';
import type { Front } from './load-balancer.ts';
import type { World } from './run.ts';

const collection = 'ptk-dead-letters';

/**
 * An operator removes the cause of each stored dead letter, and asks the service to retry it until
 * a call succeeds.
 */
export function retryDeadLetters(world: World, front: Front): void {
  const { plan, seen, documents, items, stepsDone, time, sinceMs, tell } = world;
  const dice = world.diceOf('operator');
  const asking = new Set<string>();

  const ask = async (letterId: string, { key: id, subscription, reason }: DeadLetterRecord) => {
    const letter = { id, subscription, reason, atMs: sinceMs() };
    asking.add(letterId);
    await time.pause(1_000 + dice.below(minute));
    const subscriber = plan.setup.subscribers.find(({ name }) => name === subscription);
    if (subscriber && !seen.repaired.some(isOf({ id, subscriber }))) {
      seen.repaired.push({ id, subscriber, letter, atMs: sinceMs() });
      stepsDone.push(...(items.get(id)?.steps[subscription] ?? []).map(() => ({ id, subscriber })));
    }
    tell(() => `an operator retries the dead letter of ${id} in ${subscription}`);
    const retry = () =>
      front.request({ kind: 'user' }, ({ toolkit }) => toolkit.deadLetters.retry(letterId));
    await untilDone(world, `operator of ${id} in ${subscription}`, () => [front], retry);
    asking.delete(letterId);
    look();
  };

  const look = () => {
    for (const [id, { fields }] of documents.collections.get(collection) ?? [])
      if (fields.state === 'dead' && !asking.has(id)) void ask(id, fields as DeadLetterRecord);
  };
  documents.onCommit(collection, look);
}

/** Longer than any freeze or late call that may follow the warning. */
const answersLogAfterMs = 5 * minute;

/**
 * Without a schedule, an operator sends one tick for each warning that a wake-up could not be
 * created.
 */
export async function tickForWarning(world: World, front: Front): Promise<void> {
  do await world.time.pause(answersLogAfterMs);
  while (!(await tick(world, front)));
}
