import type { Toolkit } from '../../../../src/connect/api.ts';
import type { DeadLetterRecord } from '../../../../src/shared/failures/dead-letters/store.ts';
import type { Cursor } from '../../../../src/shared/fifo/cursor.ts';
import type { Dice } from '../../engine/random.ts';
import { minute } from '../basic/plan.ts';
import type { App } from './apps.ts';
import type { Letter, Unblocking } from './outcome.ts';
import { topicOfStream } from './plan.ts';
import type { World } from './run.ts';

/**
 * Each minute, one operator processes the stored dead letters of both services, and another
 * operator unblocks streams.
 */
export function startOperators(world: World): void {
  const { all } = world;
  const hasLetters = () =>
    all<DeadLetterRecord>('ptk-dead-letters').some(({ state }) => state === 'dead');
  const hasBlocked = () => all<Cursor>('ptk-cursors').some(({ blocked }) => blocked);
  void eachMinute(
    world,
    'operator of dead letters',
    () => (hasLetters() ? world.openApps() : []),
    workOffLetters,
  );
  void eachMinute(
    world,
    'operator of streams',
    () => (hasBlocked() ? world.openApps() : []),
    unblockStreams,
  );
}

type Work = (world: World, toolkit: Toolkit, dice: Dice) => Promise<void>;

/** Work that fails, or whose process dies, is retried in the next minute. */
async function eachMinute(
  world: World,
  name: string,
  apps: () => readonly App[],
  work: Work,
): Promise<never> {
  const dice = world.diceOf(name);
  for (;;) {
    await world.time.pause(minute);
    const running = apps().filter(({ machine }) => machine.isRunning());
    const app = running[dice.below(running.length)];
    if (app)
      await Promise.race([work(world, app.toolkit, dice).catch(() => {}), app.machine.killed]);
  }
}

/**
 * Discards the dead letters that can never be handled, and retries the rest, by id or by a filter.
 */
const workOffLetters: Work = async (world, { deadLetters }, dice) => {
  const { seen, items, sinceMs, tell } = world;
  for await (const { id, key, subscription, reason, message } of deadLetters.list()) {
    const { flaw } = items.get(message.text()) ?? {};
    const action =
      flaw?.subscription === subscription && flaw.runs === Number.POSITIVE_INFINITY
        ? 'discard'
        : 'retry';
    const letter: Letter = {
      subscription,
      id: message.text(),
      reason,
      action,
      atMs: sinceMs(),
      isConfirmed: false,
    };
    seen.letters.push(letter);
    tell(
      () =>
        `an operator says: ${action} the dead letter of ${letter.id} in ${subscription} (${reason})`,
    );
    letter.isConfirmed =
      (await deadLetters[action](dice.isBelow(0.5) ? id : { key, subscription })) > 0;
    // The registration may have changed before the command read the registry.
  }
};

/** If a skip is refused, the stream is resumed. */
const unblockStreams: Work = async ({ plan, seen, sinceMs, tell }, { streams }, dice) => {
  for (const { subscription, stream, state, last } of await streams.blocked()) {
    const subscriber = plan.setup.subscribers.find(({ name }) => name === subscription);
    // Subscriptions that share a consumer list each other's streams.
    if (state !== 'blocked' || !subscriber || topicOfStream(plan, stream) !== subscriber.topic)
      continue;
    const give = async (kind: Unblocking['kind']) => {
      const command: Unblocking = {
        kind,
        consumer: subscriber.consumer,
        stream,
        seq: last + 1,
        atMs: sinceMs(),
      };
      seen.unblockings.push(command);
      tell(() => `an operator says: ${kind} number ${last + 1} of ${stream} in ${subscription}`);
      command.answer = (
        await (kind === 'skip'
          ? streams.skip(subscription, stream, last + 1)
          : streams.resume(subscription, stream))
      ).kind;
      command.answeredAtMs = sinceMs();
      return command.answer;
    };
    if (dice.isBelow(0.3) || (await give('skip')) === 'refused') await give('resume');
  }
};
