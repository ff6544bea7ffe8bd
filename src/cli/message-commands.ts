import { priceOfReplay, replayCommandsOf } from '../operator/diagnosis/describe-order.ts';
import type { MessageHistory } from '../operator/diagnosis/read-message-history.ts';
import { toolkitCommand } from '../operator/diagnosis/toolkit-command.ts';
import type { Problem } from '../shared/core/diagnosis.ts';
import { type Commands, locatedAll } from './advice/printed-commands.ts';
import { located } from './command-line/location.ts';
import { commandsOf, type Shell } from './doctor/action-commands.ts';

export type MessageCommands = Commands & { readonly notes: readonly string[] };

/**
 * The suggested commands that get a message handled, whatever its state.
 * @param first the problem that holds the message up: its own, or that of the head of its stream or
 *   queue
 * @param diversion the subscription of the topic to which the message was diverted, if known
 */
export function commandsOfMessage(
  { consumer, subscription, topic, replay, diagnosis }: MessageHistory,
  first: Problem,
  shell: Shell,
  diversion = 'SUBSCRIPTION',
): MessageCommands {
  const { location = {} } = shell;
  const { cause, sequence, deadLetter, diversionTopic } = diagnosis;
  if (diversionTopic !== undefined) {
    const rewind = toolkitCommand('streams replay', { from: sequence, consumer }, first.stream);
    const flags = { subscription: diversion, as: 'accept-new', topic: topic ?? 'TOPIC' };
    const redrive = { action: 'redrive', command: toolkitCommand('redrive', flags) };
    const otherCommands = locatedAll([redrive], location);
    return { command: located(rewind, location), otherCommands, notes: [] };
  }
  const commands = commandsOf(first, shell);
  if (cause === 'dead-letter' && !deadLetter) {
    const flags = { key: first.key, source: subscription, consumer, as: 'accept-new' };
    return { ...commands, command: located(toolkitCommand('redrive', flags), location), notes: [] };
  }
  if (cause !== 'done' || !replay) return { ...commands, notes: [] };
  const estimate =
    ' The message’s publish time is not recorded: if it waited in Pub/Sub, choose an earlier time.';
  return {
    command: undefined,
    otherCommands: locatedAll(replayCommandsOf({ replay }), location),
    notes: [`Only a replay runs it again. ${priceOfReplay}${replay.isEstimate ? estimate : ''}`],
  };
}
