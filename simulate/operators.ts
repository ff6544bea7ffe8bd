import { redriveStores } from '../src/runtime/redrive.ts';
import { readSettings } from '../src/runtime/settings.ts';
import { keyOrIdOf } from '../src/shared/core/message.ts';
import { forwarded } from '../src/shared/core/onward.ts';
import { type CommandOutcome, createFifoCommands, type FifoCommands } from '../src/shared/fifo/commands.ts';
import { firestoreFifoStore } from '../src/shared/firestore/fifo.ts';
import { redrive } from '../src/shared/redrive/redrive.ts';
import type { Machine } from './machine.ts';
import { type Command, minute } from './plan.ts';
import { clientsOf, consumer, gapTimeoutMs, projectId, subscriptions, topics } from './process.ts';
import type { World } from './world.ts';

const settings = readSettings('redrive', { GOOGLE_CLOUD_PROJECT: projectId, CONSUMER: consumer });

/** How likely a command is to be broken off half way, while things go wrong. */
const brokenOff = 0.2;
const lookEveryMs = 3 * minute;

/** Operators give the commands of the plan, let blocked streams go on, and send dead letters again. Each command is a process of its own. */
export function startOperators(world: World): void {
  void giveCommands(world);
  for (const stream of new Set(world.plan.commands.map((command) => command.stream))) seekWhenSetBack(world, stream);
  void resumeBlocked(world);
  for (const [index, atMs] of world.plan.redrivesAtMs.entries()) void redriveFrom(world, `redrive ${index + 1}`, atMs);
}

/** Runs the commands of one operator; one that fails or is killed answers `undefined`. */
function terminalOf({ diceOf, machineOf, isTroubled, time, tell }: World, name: string) {
  const dice = diceOf(name);
  let count = 0;
  return <T>(work: (machine: Machine) => Promise<T>): Promise<T | undefined> =>
    new Promise((resolve) => {
      const machine = machineOf(`${name}.${++count}`, 0);
      const end = (answer?: T) => {
        machine.kill();
        resolve(answer);
      };
      if (isTroubled() && dice.strikes('broken off', brokenOff))
        time.at(time.nowMs() + dice.below(120), () => {
          if (machine.isAlive()) tell(() => `${machine.name} is killed`);
          end();
        });
      work(machine).then(end, () => end());
    });
}

/** As `pubsub-toolkit fifo` makes them. */
function commandsOn({ services, plan, logOf }: World, machine: Machine): FifoCommands {
  const { system } = machine;
  const log = logOf(machine);
  const { db, publisher, deadLetters } = clientsOf({ machine, services, setup: plan.setup, log });
  return createFifoCommands({
    ...{ consumer, system, log, deadLetters, options: { gapTimeoutMs } },
    store: firestoreFifoStore(db, system.clock),
    bring: async (message) => void (await publisher.publish(topics.orders, [forwarded(message, keyOrIdOf(message))])),
  });
}

async function giveCommands(world: World): Promise<void> {
  const { plan, seen, time, sinceMs, tell } = world;
  const terminal = terminalOf(world, 'command');
  const give = async (words: string, call: (commands: FifoCommands) => Promise<CommandOutcome>) => {
    tell(() => `an operator says: fifo ${words}`);
    const outcome = await terminal((machine) => call(commandsOn(world, machine)));
    tell(() => `fifo ${words}: ${outcome?.kind === 'refused' ? outcome.reason : (outcome?.kind ?? 'no answer')}`);
    return outcome?.kind === 'done' ? outcome.status : undefined;
  };

  const perform = async ({ kind, stream, numbers, force }: Command) => {
    const cursor = world.cursorOf(stream);
    const last = cursor?.last ?? 0;
    const forced = force ? ' --force' : '';
    if (kind === 'resume') return give(`resume ${stream}${forced}`, (fifo) => fifo.resume(stream, { force }));
    if (kind === 'skip') return give(`skip ${stream} --number ${last + 1}${forced}`, (fifo) => fifo.skip(stream, last + 1, { force }));
    const to = last + numbers;
    if (kind === 'reset') return give(`reset ${stream} --to ${to}${forced}`, (fifo) => fifo.reset(stream, { to, force }));
    if (!cursor) return undefined;
    // A replay without an answer may have been done, so the operator goes on until one is confirmed.
    for (const from = Math.max(last + 1 - numbers, 1); ; await time.pause(10_000)) {
      const status = await give(`replay ${stream} --from ${from}`, (fifo) => fifo.replay(stream, from));
      if (!status) continue;
      seen.replays.push({ stream, from, round: status.round });
      world.seek(subscriptions.billing);
      return status;
    }
  };

  for (const command of plan.commands) {
    await time.pause(command.atMs - sinceMs());
    const atMs = sinceMs();
    const isDone = (await perform(command)) !== undefined;
    seen.commands.push({ ...command, atMs, untilMs: sinceMs(), isDone });
  }
}

/** A `reset --to` that its stream has overtaken sets the stream back. It then waits for numbers that are acked, which a seek brings again. */
function seekWhenSetBack({ services, cursorOf, seek }: World, stream: string): void {
  let before = cursorOf(stream);
  services.documents.onCommit(() => {
    const now = cursorOf(stream);
    if (before && now?.round === before.round && now.last < before.last) seek(subscriptions.billing);
    before = now;
  });
}

async function resumeBlocked(world: World): Promise<never> {
  const { seen, time, sinceMs, tell } = world;
  const terminal = terminalOf(world, 'watch');
  for (;;) {
    await time.pause(lookEveryMs);
    await terminal(async (machine) => {
      const commands = commandsOn(world, machine);
      for (const { stream, state, last } of await commands.blocked()) {
        seen.listedAtMs.set(stream, sinceMs());
        if (state !== 'blocked') continue;
        seen.givenUp.push({ key: world.keyOf(stream, last + 1), atMs: sinceMs() });
        tell(() => `an operator says: fifo resume ${stream}`);
        await commands.resume(stream);
      }
    });
  }
}

/** As `pubsub-toolkit redrive --as accept-new`, each minute in which there are dead letters. */
async function redriveFrom(world: World, name: string, atMs: number): Promise<never> {
  const { services, letters, plan, time, logOf, tell } = world;
  const terminal = terminalOf(world, name);
  for (await time.pause(atMs); ; await time.pause(minute)) {
    if (letters.waiting() === 0) continue;
    await terminal((machine) => {
      const { system } = machine;
      const log = logOf(machine);
      const { db, publisher, store, records } = clientsOf({ machine, services, setup: plan.setup, log });
      return redrive({
        ...{ publisher, system, as: 'accept-new', dryRun: false, messageIds: new Set(), limit: Number.POSITIVE_INFINITY },
        ...redriveStores({ settings, open: async () => db, publisher, system, log }),
        store: plan.setup.transaction ? records : store,
        deadLetters: machine.reach(letters.box, 'SERVICE_UNAVAILABLE'),
        report: ({ key, reason }, fate) => tell(() => `${machine.name}: the dead letter of ${key} (${reason}) is ${fate}`),
      });
    });
  }
}
