import type { DeadLetterFilter } from '../../../../src/shared/failures/dead-letters/filter.ts';
import { type Choices, choicesOf } from '../../engine/fault-plan.ts';
import { lateMs } from '../../engine/machine.ts';
import { topics } from '../../toolkit/settings.ts';
import { minute, startMs } from '../basic/plan.ts';
import { subscriptionName } from '../outage/plan.ts';
import { subscriptionPath } from '../teams/names.ts';
import { give, type Order } from './commands.ts';
import { cursorOf } from './database-history.ts';
import { lettersAt } from './outcome.ts';
import type { Act } from './plan.ts';
import type { World } from './run.ts';

/** Chooses the arguments of a command, preferably so that the command has something to do. */
function orderOf(world: World, { kind, stream: given }: Act, { pick, below }: Choices): Order {
  const { plan, seen, streams } = world;
  const anyOf = <T>(...lists: readonly (readonly T[])[]): T | undefined => {
    const list = lists.find(({ length }) => length > 0) ?? [];
    return list[below(list.length)];
  };
  const failing = streams.filter((one) => cursorOf(world, one)?.attempts);
  const stream = given ?? anyOf(kind === 'replayStream' ? [] : failing, streams) ?? 's';
  const next = (cursorOf(world, stream)?.last ?? 0) + 1;
  const open = lettersAt(seen, world.sinceMs()).filter(({ state }) => state === 'dead');
  switch (kind) {
    case 'skip':
      return { kind, stream, seq: next };
    case 'resume':
      return { kind, stream };
    case 'replayStream':
      return { kind, stream, fromSeq: given ? pick(1, 1, next) : 1 + below(next) };
    case 'replay':
      return { kind, fromMs: pick(0, 25_000, minute) };
    case 'redrive':
      return {
        kind,
        consumer: pick('', '', subscriptionName),
        topic: pick(undefined, undefined, topics.orders),
      };
    case 'retryNow': {
      const single = plan.items.filter((item) => !item.stream);
      const waiting = single.filter(
        ({ id }) =>
          seen.runs.some((run) => run.id === id) &&
          ![...seen.effects, ...open].some((one) => one.id === id),
      );
      return { kind, key: anyOf(waiting, single)?.key ?? 'a1' };
    }
    case 'retry':
    case 'discard': {
      const letter = given ? undefined : anyOf(open);
      const one = letter ? { id: letter.letterId } : { stream };
      return { kind, filter: pick<DeadLetterFilter>(one, one, { subscription: subscriptionName }) };
    }
    case 'erase':
      return { kind, target: pick({ stream }, { key: anyOf(plan.items)?.key ?? 'a1' }) };
    default:
      return { kind };
  }
}

/** The operator repeats only some of the failed or killed commands. */
async function perform(world: World, act: Act): Promise<void> {
  const { plan, time, broker, sinceMs } = world;
  const choices = choicesOf(plan.seed, act.name);
  world.resumeTrouble(Math.max(plan.troubledMs - sinceMs(), minute));
  const order = orderOf(world, act, choices);
  const repeats = choices.isBelow(0.5);
  let { end } = await give(world, act.name, order);
  const isFirstDone = end === 'done';
  for (let tries = 2; end !== 'done' && repeats && tries <= 4; tries++) {
    await time.pause(3_000);
    ({ end } = await give(world, `${act.name}.${tries}`, order));
  }
  if (order.kind !== 'replayStream') return;
  // A rewound stream needs its messages again, also if a failed write of the command arrives late.
  await time.pause(choices.below(20_000) + (isFirstDone ? 0 : lateMs));
  if (
    choices.isBelow(0.3) &&
    (await give(world, `${act.name}.seek`, { kind: 'replay', fromMs: 0 })).isConfirmed
  )
    return;
  broker.seek(subscriptionPath(subscriptionName));
}

/** Gives each command at its time, without waiting for the commands before it. */
export const operateAtRandom = (world: World): Promise<unknown> =>
  Promise.all(
    world.plan.acts.map(async (act) => {
      await world.time.pause(startMs + act.atMs - world.time.nowMs());
      await perform(world, act);
    }),
  );
