import type { Toolkit } from '../../../../src/connect/api.ts';
import type { EraseTarget } from '../../../../src/operator/erase/decide-selection.ts';
import type { Operator } from '../../../../src/operator/operator.ts';
import type { DeadLetterRecord } from '../../../../src/shared/failures/dead-letters/store.ts';
import { type Cursor, cursorKeyOf } from '../../../../src/shared/fifo/cursor.ts';
import { isCalm } from '../../engine/fault-plan.ts';
import { minute, startMs } from '../basic/plan.ts';
import { subscriptionPath } from '../teams/names.ts';
import { type Command, idOf } from './outcome.ts';
import { type Act, subscriptionName as name } from './plan.ts';
import { performRemoval, type Retired, startConsumer } from './retired-consumer.ts';
import type { World } from './run.ts';
import { type Give, giveCommand } from './terminal.ts';
import { publish } from './workers.ts';

/** The approximate number of calls that the longer commands make. */
const callsOf: Partial<Record<Act['kind'], number>> = {
  unblock: 20,
  erase: 60,
  removeInUse: 20,
  remove: 40,
};

const path = subscriptionPath(name);

/** @returns whether the command succeeded */
async function tryOnce(world: World, command: Command, give: Give): Promise<boolean> {
  command.tries += 1;
  const processName = `${command.kind}-${command.tries}`;
  const dice = world.diceOf(`operator of ${processName}`);
  const isKilled = command.kills < 4 && dice.strikes('killed', world.plan.setup.killedCommands);
  const killedAt = isKilled ? 1 + dice.below(callsOf[command.kind] ?? 12) : 0;
  const end = await giveCommand(world, processName, killedAt, give);
  if (end === 'killed') command.kills += 1;
  if (end !== 'done') command.failures += 1;
  return end === 'done';
}

const cursorIn = ({ documents }: World, stream: string) =>
  documents.get('ptk-cursors', cursorKeyOf(name, stream))?.fields;

export const blockedIn = ({ all }: World): number =>
  all<Cursor>('ptk-cursors').filter(({ blocked }) => blocked).length;

/**
 * Repeats a command for as long as streams are blocked. A command that has unblocked them is not
 * repeated.
 */
async function whileBlocked(world: World, command: Command, give: Give): Promise<never> {
  for (; ; await world.time.pause(20_000))
    if (blockedIn(world) > 0) await tryOnce(world, command, give);
}

async function resumeEach(world: World, { streams }: Toolkit): Promise<void> {
  for (const stream of new Set(world.plan.items.flatMap((item) => item.stream ?? [])))
    if (cursorIn(world, stream)?.blocked) await streams.resume(name, stream);
}

/** `streams skip --all`. A stream that was changed but not woken counts as a failure too. */
export async function skipAll({ streams }: Operator): Promise<void> {
  const plan = await streams.plan('skip', { consumer: name });
  const { failed, notWoken } = await streams.run(plan);
  if (failed > 0 || notWoken) throw new Error('not all streams continue');
}

export async function erase(operator: Operator, target: EraseTarget): Promise<void> {
  const { left } = await (await operator.removals()).messages(target, { isPreview: false });
  if (left[0]) throw new Error(left[0].why);
}

async function perform(world: World, act: Act, retired: Retired | undefined): Promise<void> {
  const { broker, seen, time, sinceMs } = world;
  const command = {
    kind: act.kind,
    beganAtMs: sinceMs(),
    passed: seen.effects
      .filter(({ stream, seq }) => stream && Number(cursorIn(world, stream)?.last) >= seq)
      .map(({ id }) => id),
    doneAtMs: Number.POSITIVE_INFINITY,
    tries: 0,
    failures: 0,
    kills: 0,
  };
  seen.commands.push(command);
  const repeat = async (give: Give) => {
    while (!(await tryOnce(world, command, give))) await time.pause(3_000);
  };
  switch (act.kind) {
    case 'purge':
      for (const published of broker.backlogOf(path)) seen.purged.add(idOf(published));
      broker.seek(path, time.nowMs() + 1);
      await time.pause(1);
      break;
    case 'skipLost': {
      const before = time.nowMs();
      const skip = (before: number) =>
        repeat(({ subscriptions }) => subscriptions.skipLost(path, { before }));
      await skip(before);
      // A message counts as published once its outbox entry says so, which a fault can delay.
      if (!isCalm(world.plan)) void time.pause(20 * minute).then(() => skip(before + 5 * minute));
      break;
    }
    case 'replay':
      await repeat(({ subscriptions }) =>
        subscriptions.replay(path, { from: startMs + act.fromMs }),
      );
      break;
    case 'cancelReplay':
      await repeat((_, { subscriptions }) => subscriptions.cancelReplay(path));
      break;
    case 'seek':
      broker.seek(path);
      break;
    case 'discard':
      await repeat(({ deadLetters }) => deadLetters.discard({ subscription: name }));
      for (const { key, state } of world.all<DeadLetterRecord>('ptk-dead-letters'))
        if (state === 'closed') seen.discarded.add(key);
      break;
    case 'publish':
      await Promise.all(
        world.plan.items.filter((item) => item.isByOperator).map((item) => publish(world, item)),
      );
      break;
    case 'erase':
      await repeat((_, operator) => erase(operator, act.target));
      break;
    case 'unblock':
      void whileBlocked(world, command, (toolkit, operator) => {
        if (act.by === 'skipAll') return skipAll(operator);
        return act.by === 'resume' ? resumeEach(world, toolkit) : toolkit.streams.resumeAll(name);
      });
      break;
    case 'pause':
    case 'resume': {
      const { kind } = act;
      await repeat(({ subscriptions }) => subscriptions[kind](path));
      break;
    }
    default:
      if (retired) await performRemoval(world, retired, act, repeat);
  }
  command.doneAtMs = sinceMs();
}

/** Faults resume with each command, however late it is given. */
export async function operate(world: World): Promise<void> {
  const { plan, time, sinceMs } = world;
  const retired = plan.setup.aim === 'removal' ? startConsumer(world, false) : undefined;
  for (const act of plan.setup.acts) {
    await time.pause(act.atMs - sinceMs());
    // A copy that first arrives after a discard may be a republish, and runs.
    while (plan.setup.aim === 'erasure' && act.kind === 'erase' && world.broker.waiting() > 0)
      await time.pause(minute);
    world.resumeTrouble(Math.max(plan.troubledMs - sinceMs(), 2 * minute));
    await perform(world, act, retired);
  }
}
