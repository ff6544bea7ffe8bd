import type { Toolkit } from '../../../../src/connect/api.ts';
import type { CommandOutcome, FifoCommands } from '../../../../src/operator/streams/commands.ts';
import { operatorOn } from '../../toolkit/library.ts';
import type { Host } from '../../toolkit/ports.ts';
import {
  billingEnvironment,
  consumer,
  environment,
  subscriptions,
  topics,
} from '../../toolkit/settings.ts';
import { type Command, minute } from './plan.ts';
import type { World } from './run.ts';

/** The probability that a command is interrupted halfway, while faults are active. */
const interruptionChance = 0.2;
/** The probability that a command goes through `toolkit.streams`, if billing runs in the app. */
const throughAppChance = 0.4;
const lookEveryMs = 3 * minute;

/**
 * Operators give the planned commands, resume blocked streams, and redrive dead letters. Each CLI
 * command runs in its own process.
 */
export function startOperators(world: World): void {
  void giveCommands(world);
  for (const stream of new Set(world.plan.commands.map((command) => command.stream)))
    seekWhenSetBack(world, stream);
  void resumeBlocked(world);
  for (const [index, atMs] of world.plan.redrivesAtMs.entries())
    void redriveFrom(world, `redrive ${index + 1}`, atMs);
}

/**
 * Runs the commands of one operator. A command that fails or is killed returns `undefined`.
 * @param takesMs the approximate duration of a command
 */
function terminalOf(
  { diceOf, startHost, isTroubled, time, tell }: World,
  name: string,
  takesMs = 120,
) {
  const dice = diceOf(name);
  let count = 0;
  return <T>(work: (host: Host) => Promise<T>): Promise<T | undefined> =>
    new Promise((resolve) => {
      const host = startHost(`${name}.${++count}`, 0);
      const { machine } = host;
      const end = (answer?: T) => {
        machine.kill();
        resolve(answer);
      };
      if (isTroubled() && dice.strikes('broken off', interruptionChance))
        time.at(time.nowMs() + dice.below(takesMs), () => {
          if (machine.isAlive()) tell(() => `${machine.name} is killed`);
          end();
        });
      work(host).then(end, () => end());
    });
}

/** The commands of `pubsub-toolkit streams`. */
function commandsOn({ machine: { library }, ports }: Host): Promise<FifoCommands> {
  const runtime = library.createRuntime(
    library.configOf('fifoCommand', { ...environment, CONSUMER: consumer }),
    ports,
  );
  const { streams } = operatorOn(library, runtime);
  return streams.commands(consumer, { bring: streams.redeliver });
}

type Changes = Pick<FifoCommands, 'resume' | 'skip' | 'reset' | 'replay'>;

const changesOf = ({ streams }: Toolkit): Changes => ({
  resume: (...call) => streams.resume(subscriptions.billing, ...call),
  skip: (...call) => streams.skip(subscriptions.billing, ...call),
  reset: (...call) => streams.reset(subscriptions.billing, ...call),
  replay: (...call) => streams.replay(subscriptions.billing, ...call),
});

async function giveCommands(world: World): Promise<void> {
  const { plan, seen, time, programs, sinceMs, tell } = world;
  const terminal = terminalOf(world, 'command');
  const dice = world.diceOf('route of commands');
  const give = async (words: string, call: (commands: Changes) => Promise<CommandOutcome>) => {
    const isInApp = plan.setup.billedBy === 'connect' && dice.isBelow(throughAppChance);
    const running = isInApp ? programs.filter(({ machine }) => machine.isRunning()) : [];
    const app = running[dice.below(running.length)];
    tell(() => `an operator says${app ? ` to ${app.machine.name}` : ''}: streams ${words}`);
    const outcome = await (app
      ? Promise.race([call(changesOf(app.toolkit)).catch(() => undefined), app.machine.killed])
      : terminal(async (host) => call(await commandsOn(host))));
    tell(
      () =>
        `streams ${words}: ${outcome?.kind === 'refused' ? outcome.reason : (outcome?.kind ?? 'no answer')}`,
    );
    return outcome?.kind === 'done' ? outcome.status : undefined;
  };

  const perform = async ({ kind, stream, numbers, force }: Command) => {
    const cursor = world.cursorOf(stream);
    const last = cursor?.last ?? 0;
    const forced = force ? ' --force' : '';
    if (kind === 'resume')
      return give(`resume ${stream}${forced}`, (fifo) => fifo.resume(stream, { force }));
    if (kind === 'skip')
      return give(`skip ${stream} --number ${last + 1}${forced}`, (fifo) =>
        fifo.skip(stream, last + 1, { force }),
      );
    const to = Math.max(last + numbers, 0);
    if (kind === 'reset')
      return give(`reset ${stream} --to ${to}${forced}`, (fifo) =>
        fifo.reset(stream, { to, force }),
      );
    if (!cursor) return undefined;
    // A replay without a response may or may not have been applied, so the operator repeats the
    // command until it is confirmed.
    for (const from = Math.max(last + 1 - numbers, 1); ; await time.pause(10_000)) {
      const status = await give(`replay ${stream} --from ${from}`, (fifo) =>
        fifo.replay(stream, from),
      );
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

/**
 * After a `reset --to` behind the cursor, the stream waits for messages that are already acked. A
 * seek redelivers them.
 */
function seekWhenSetBack({ services, cursorOf, seek }: World, stream: string): void {
  let before = cursorOf(stream);
  services.documents.onCommit('ptk-cursors', () => {
    const now = cursorOf(stream);
    if (before && now?.round === before.round && now.last < before.last)
      seek(subscriptions.billing);
    before = now;
  });
}

async function resumeBlocked(world: World): Promise<never> {
  const { seen, time, sinceMs, tell } = world;
  const terminal = terminalOf(world, 'watch');
  for (;;) {
    await time.pause(lookEveryMs);
    await terminal(async (host) => {
      const commands = await commandsOn(host);
      for (const { stream, state, last } of await commands.blocked()) {
        seen.listedAtMs.set(stream, sinceMs());
        if (state !== 'blocked') continue;
        seen.givenUp.push({ key: world.keyOf(stream, last + 1), atMs: sinceMs() });
        tell(() => `an operator says: streams resume ${stream}`);
        await commands.resume(stream);
      }
    });
  }
}

/**
 * Runs the equivalent of `pubsub-toolkit redrive --as accept-new --topic orders` in each minute in
 * which there are dead letters. The recovery scenario covers the redrive as a stored retry.
 */
async function redriveFrom(world: World, name: string, atMs: number): Promise<never> {
  const { letters, plan, time, tell } = world;
  // The command tests its store before it pulls.
  const terminal = terminalOf(world, name, 200);
  for (await time.pause(atMs); ; await time.pause(minute)) {
    if (letters.waiting() === 0) continue;
    await terminal(({ machine, ports }) =>
      operatorOn(
        machine.library,
        machine.library.createRuntime(
          machine.library.configOf('redrive', billingEnvironment(plan.setup)),
          ports,
        ),
      ).deadLetterTopics.redrive({
        consumer,
        keyOf: undefined,
        as: 'accept-new',
        topic: topics.orders,
        dryRun: false,
        messageIds: new Set(),
        limit: Number.POSITIVE_INFINITY,
        deadLetters: machine.reach(letters.box, 'SERVICE_UNAVAILABLE'),
        report: ({ key, reason }, fate) =>
          tell(() => `${machine.name}: the dead letter of ${key} (${reason}) is ${fate}`),
      }),
    );
  }
}
