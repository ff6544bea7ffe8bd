import { importDeadLetters } from '../../../../src/operator/dead-letters/import.ts';
import type { EraseTarget } from '../../../../src/operator/erase/decide-selection.ts';
import type { Operator } from '../../../../src/operator/operator.ts';
import { deadLetterPartsOf } from '../../../../src/runtime/context/dead-letters.ts';
import {
  type DeadLetterFilter,
  selectionOf,
} from '../../../../src/shared/failures/dead-letters/filter.ts';
import type { Machine } from '../../engine/machine.ts';
import { topics } from '../../toolkit/settings.ts';
import { startMs } from '../basic/plan.ts';
import { erase } from '../outage/operator.ts';
import { subscriptionName as name } from '../outage/plan.ts';
import { type Give, giveCommand } from '../outage/terminal.ts';
import { subscriptionPath } from '../teams/names.ts';
import { cursorOf } from './database-history.ts';
import { type Advice, type Command, idIn, lettersAt } from './outcome.ts';
import type { World } from './run.ts';

/** A command with its arguments. */
export type Order =
  | { readonly kind: 'pause' | 'unpause' | 'cancelReplay' | 'import' }
  | { readonly kind: 'skip'; readonly stream: string; readonly seq: number }
  | { readonly kind: 'resume'; readonly stream: string }
  | { readonly kind: 'retryNow'; readonly key: string }
  | { readonly kind: 'retry' | 'discard'; readonly filter: DeadLetterFilter }
  /** `consumer` is empty unless the operator names it. */
  | {
      readonly kind: 'redrive';
      readonly consumer: string;
      readonly topic: string | undefined;
    }
  | { readonly kind: 'replay'; readonly fromMs: number }
  | { readonly kind: 'replayStream'; readonly stream: string; readonly fromSeq: number }
  | { readonly kind: 'erase'; readonly target: EraseTarget };

/** The approximate number of calls that the longer commands make. */
const callsOf: Partial<Record<Order['kind'], number>> = { erase: 60, redrive: 30, discard: 20 };

const path = subscriptionPath(name);

const streamCommands = ({ streams }: Operator) =>
  streams.commands(name, { bring: streams.redeliver });

const idsAt = ({ published, items }: World, stream: string, seq: number): string[] =>
  published().flatMap((one) =>
    one.seq === seq && items.get(one.id)?.stream === stream ? one.id : [],
  );

const idsOf = ({ plan }: World, target: EraseTarget): string[] =>
  plan.items
    .filter(({ key, stream, orderingKey }) =>
      'key' in target ? key === target.key : (stream ?? orderingKey) === target.stream,
    )
    .map(({ id }) => id);

/** The messages of the dead letters that a filter may have selected since an instant. */
function idsSelected({ seen, items }: World, filter: DeadLetterFilter, fromMs: number): string[] {
  return [...lettersAt(seen, fromMs), ...seen.letters.filter(({ atMs }) => atMs > fromMs)]
    .filter(({ state }) => state === 'dead')
    .filter(({ letterId }) => filter.id === undefined || filter.id === letterId)
    .map(({ id }) => id)
    .filter((id) => filter.stream === undefined || filter.stream === items.get(id)?.stream);
}

const lettersFor = ({ letters }: World, machine: Machine) =>
  machine.reach(letters.box, 'SERVICE_UNAVAILABLE');

/** Notes which messages the skip takes out of a replay. A skip that finishes must warn of that. */
async function skip(
  world: World,
  operator: Operator,
  { stream, seq }: Extract<Order, { readonly kind: 'skip' }>,
  { leftOut }: Command,
) {
  const leaveOutIf = (isLeftOut: boolean) => {
    leftOut.clear();
    for (let earlier = 1; isLeftOut && earlier < seq; earlier++)
      for (const id of idsAt(world, stream, earlier)) leftOut.add(id);
  };
  leaveOutIf(cursorOf(world, stream)?.replay?.isFinal === false);
  const outcome = await (await streamCommands(operator)).skip(stream, seq);
  // A refusal can say that the command may have taken effect.
  if (outcome.kind === 'done') leaveOutIf(outcome.warning !== undefined);
  return outcome;
}

/** Performs an order as the CLI does, and notes in `command` what the order reports. */
function performing(world: World, order: Order, command: Command): Give {
  const { targets, confirmed } = command;
  const aimAt = (ids: readonly string[]) => {
    for (const id of ids) targets.add(id);
  };
  const confirmIf = (isDone: boolean) => {
    command.isConfirmed = isDone;
    for (const id of isDone ? targets : []) confirmed.add(id);
  };
  const say = (text: string) => world.tell(() => `${command.name}: ${text}`);
  const report = (outcome: { readonly kind: string; readonly reason?: string }) => {
    say(outcome.reason ?? outcome.kind);
    confirmIf(outcome.kind === 'done');
  };
  return async (_, operator, { host: { machine }, runtime }) => {
    const { subscriptions } = operator;
    switch (order.kind) {
      case 'pause':
        return confirmIf(!!(await subscriptions.pause(path)));
      case 'unpause':
        return confirmIf(!!(await subscriptions.resume(path)));
      case 'cancelReplay':
        return confirmIf(!!(await subscriptions.cancelReplay(path)));
      case 'replay':
        aimAt(world.plan.items.flatMap(({ id, atMs }) => (atMs >= order.fromMs ? id : [])));
        if (command.advice?.letter) targets.add(command.advice.letter.id);
        return confirmIf(!!(await subscriptions.replay(path, { fromMs: startMs + order.fromMs })));
      case 'replayStream':
        for (let seq = order.fromSeq; seq <= world.published().length; seq++)
          aimAt(idsAt(world, order.stream, seq));
        return report(await (await streamCommands(operator)).replay(order.stream, order.fromSeq));
      case 'skip':
        aimAt(idsAt(world, order.stream, order.seq));
        return report(await skip(world, operator, order, command));
      case 'resume': {
        const { last = 0, blocked } = cursorOf(world, order.stream) ?? {};
        if (blocked) aimAt(idsAt(world, order.stream, last + 1));
        return report(await (await streamCommands(operator)).resume(order.stream));
      }
      case 'retryNow': {
        // An accepted conflict has a record of its own, under its key and a suffix.
        aimAt(idsOf(world, { key: order.key.replace(/~.*/, '') }));
        const { outcome } = await operator.retries.now({ consumer: name, key: order.key });
        say(outcome);
        return confirmIf(outcome === 'requested');
      }
      case 'retry':
      case 'discard': {
        await operator.deadLetters.resolve(order.kind, {
          of: selectionOf(order.kind, order.filter),
          onResult({ record }, result) {
            const itemId = idIn(record.message?.data ?? new Uint8Array());
            say(`${itemId} is ${result.kind}${result.kind === 'left' ? ` (${result.why})` : ''}`);
            targets.add(itemId);
            if (result.kind !== 'left') confirmed.add(itemId);
          },
        });
        command.isConfirmed = true;
        return undefined;
      }
      case 'redrive': {
        const warned = new Set<string>();
        await operator.deadLetterTopics.redrive({
          consumer: order.consumer,
          keyOf: undefined,
          as: 'accept-new',
          dryRun: false,
          messageIds: new Set(),
          limit: Number.POSITIVE_INFINITY,
          deadLetters: lettersFor(world, machine),
          deadLetterTopic: topics.dead,
          topic: order.topic,
          report({ deadLetter }, fate) {
            const id = idIn(deadLetter.message.data);
            say(`${id} is ${fate}`);
            targets.add(id);
            // A redrive that warns of a conflict promises no attempt (docs/internals/tools.md).
            if (fate.includes('may return as a conflict')) warned.add(id);
            if (fate.startsWith('accepted') && !warned.has(id)) confirmed.add(id);
          },
        });
        command.isConfirmed = true;
        return undefined;
      }
      // `prepareImport` pulls with Google's client, and waits in real time.
      case 'import': {
        const box = lettersFor(world, machine);
        const pull: typeof box.pull = async (most) => {
          const pulled = await box.pull(most);
          aimAt(pulled.map(({ message }) => idIn(message.data)));
          return pulled;
        };
        const { left } = await importDeadLetters(await deadLetterPartsOf(runtime), {
          deadLetters: { ...box, pull },
          topic: topics.dead,
          isDeadLetterTopic: true,
          marks: (await runtime.store()).relayLeases,
          consumerOf: () => name,
          keepMs: runtime.config.deadLetters.keepMs,
        });
        return confirmIf(left === 0);
      }
      case 'erase':
        aimAt(idsOf(world, order.target));
        await erase(operator, order.target);
        return confirmIf(true);
    }
  };
}

/** Gives an order once, in a process that may be killed. */
export async function give(
  world: World,
  processName: string,
  order: Order,
  advice?: Advice,
): Promise<Command> {
  const { plan, seen, sinceMs } = world;
  const command: Command = {
    name: processName,
    kind: order.kind,
    advice,
    beganAtMs: sinceMs(),
    endedAtMs: Number.POSITIVE_INFINITY,
    targets: new Set(),
    leftOut: new Set(),
    confirmed: new Set(),
    isConfirmed: false,
  };
  seen.commands.push(command);
  world.tell(
    () => `the operator ${advice ? 'follows the advice' : 'says'}: ${JSON.stringify(order)}`,
  );
  const dice = world.diceOf(`operator of ${processName}`);
  const isKilled = world.isTroubled() && dice.strikes('killed', plan.setup.killedCommands);
  const killedAt = isKilled ? 1 + dice.below(callsOf[order.kind] ?? 12) : 0;
  command.end = await giveCommand(world, processName, killedAt, performing(world, order, command));
  command.endedAtMs = sinceMs();
  if ('filter' in order)
    for (const id of idsSelected(world, order.filter, command.beganAtMs)) command.targets.add(id);
  return command;
}
