import { replayCommandsOf } from '../../operator/diagnosis/describe-order.ts';
import { toolkitCommand } from '../../operator/diagnosis/toolkit-command.ts';
import type { Problem, SafeAction } from '../../shared/core/diagnosis.ts';
import { type Commands, errorCommandsOf, locatedAll } from '../advice/printed-commands.ts';
import { type Location, located } from '../command-line/location.ts';
import { queueFixesFor } from './fixes.ts';

/** The project, emulator and database that a suggested command must address. */
export type Shell = {
  readonly projectId: string;
  readonly tasksEmulator: string | undefined;
  readonly location?: Location;
};

/** The shell commands of the actions that a diagnosis offers. */
export function commandsOf(problem: Problem, shell: Shell): Commands {
  const of = (action: SafeAction | undefined) => {
    const command = action && commandOf(action, problem, shell);
    return command && located(command, shell.location ?? {});
  };
  const otherCommands = problem.diagnosis.otherActions.flatMap((action) => {
    const command = of(action);
    return command === undefined ? [] : [{ action, command }];
  });
  const { action, cause, deadLetter, outOfOrder, failure } = problem.diagnosis;
  const further = [...replayCommandsOf(outOfOrder), ...errorCommandsOf(failure, problem)];
  // Some dead letters have no recommended action, such as two different messages with the same key.
  // Suggest the command that shows the dead letter instead.
  const show =
    cause === 'dead-letter' && deadLetter
      ? toolkitCommand('dead-letters show', {}, deadLetter.id)
      : undefined;
  return {
    command: of(action) ?? (show && located(show, shell.location ?? {})),
    otherCommands: [...otherCommands, ...locatedAll(further, shell.location)],
  };
}

/** The shell command of an action; `undefined` for `restart`, which only the platform can do. */
function commandOf(
  action: SafeAction,
  { consumer, stream, key, diagnosis }: Problem,
  shell: Shell,
): string | undefined {
  const { sequence, epoch, deadLetter, delay, queue = '', queueState } = diagnosis;
  switch (action) {
    case 'retry':
      if (deadLetter) return toolkitCommand('dead-letters retry', {}, deadLetter.id);
      return stream
        ? toolkitCommand('streams resume', { consumer }, stream)
        : toolkitCommand('message --retry', { consumer }, key);
    case 'skip':
      return toolkitCommand('streams skip', { number: sequence, consumer }, stream);
    case 'reset':
      return toolkitCommand('streams reset', { epoch, consumer }, stream);
    case 'relay':
      return toolkitCommand('relay --once');
    case 'release':
      return toolkitCommand(
        'delay reschedule',
        { at: 'now', generation: delay?.generation },
        delay?.id,
      );
    case 'repair':
      return toolkitCommand('delay repair');
    case 'confirm-restore':
      return toolkitCommand('restored');
    case 'resume-queue':
      return queueFixesFor(shell.projectId, shell.tasksEmulator)[
        queueState === 'missing' ? 'createQueue' : 'resumeQueue'
      ](queue);
    case 'resume-subscription':
      return toolkitCommand('subscriptions resume', {}, diagnosis.pause?.subscription);
    case 'restart':
      return undefined;
  }
}

export const isRetriedLetter = ({ cause, deadLetter }: Problem['diagnosis']): boolean =>
  cause === 'retry-requested' && deadLetter !== undefined;

/** The command that shows the current state of a problem, and changes nothing. */
export function inspectionOf({ consumer, stream, key, diagnosis }: Problem): string {
  if (isRetriedLetter(diagnosis))
    return toolkitCommand('dead-letters list', { retrying: true, consumer });
  if (stream && consumer) return toolkitCommand('streams status', { consumer }, stream);
  return key ? toolkitCommand('message', { stream }, key) : toolkitCommand('status');
}
