import { toolkitCommand } from '../../operator/diagnosis/toolkit-command.ts';
import type { ShownFailure, Subject } from '../../shared/core/diagnosis.ts';
import { type Location, located } from '../command-line/location.ts';

export type Commands = {
  /** The shell command of the recommended action. */
  readonly command: string | undefined;
  readonly otherCommands: readonly { readonly action: string; readonly command: string }[];
};

export const locatedAll = (
  commands: Commands['otherCommands'],
  location: Location = {},
): Commands['otherCommands'] =>
  commands.map(({ action, command }) => ({ action, command: located(command, location) }));

/**
 * Suggests the command that shows an error's message. Returns no command unless the current output
 * has left out a stored message.
 */
export function errorCommandsOf(
  failure: ShownFailure | undefined,
  { consumer, stream, key, letterId }: Subject & { readonly letterId?: string },
): Commands['otherCommands'] {
  if (!failure?.isTextOmitted) return [];
  const command = letterId
    ? toolkitCommand('dead-letters show', {}, letterId)
    : stream
      ? toolkitCommand('streams status', { details: true, consumer }, stream)
      : toolkitCommand('message', { consumer }, key);
  return [{ action: 'show-error', command }];
}

const verbs: Readonly<Record<string, string>> = {
  status: 'inspect the first stream',
  release: 'publish it now',
  'resume-all': "resume the consumer's streams with any error",
};

/** Labels for commands that are extra steps, and not alternatives to the recommended command. */
const labels: Readonly<Record<string, string>> = {
  'show-error': 'To see the error’s text',
  rewind: 'To rewind the stream before the replay',
  redrive: 'Then redrive its messages',
  'inspect-letter': 'To see how to retry the first dead letter',
  'list-letters': 'To list the dead letters',
};

/**
 * Formats the details and commands of a fix. The recommended command gets a line of its own, and
 * each other command follows a label.
 */
export const fixLines = ({
  details = [],
  command,
  otherCommands = [],
}: Partial<Commands> & { readonly details?: readonly string[] }) => [
  ...details.map((detail) => `  ${detail}`),
  ...(command === undefined ? [] : [`    ${command}`]),
  ...otherCommands.map(
    (other) =>
      `  ${labels[other.action] ?? `To ${verbs[other.action] ?? other.action}${command === undefined ? '' : ' instead'}`}: ${other.command}`,
  ),
];
