import { orderAdviceOf, replayCommandsOf } from '../../operator/diagnosis/describe-order.ts';
import { toolkitCommand } from '../../operator/diagnosis/toolkit-command.ts';
import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import { printable } from '../../shared/core/printable.ts';
import { quoted } from '../../shared/core/quoted.ts';
import { publishedNameOf } from '../../shared/fifo/stream-names.ts';
import type { Location } from '../command-line/location.ts';
import { fixLines, locatedAll } from './printed-commands.ts';

/** The lines of `streams status` that list the stream's messages that became dead letters. */
export function streamLetterLines(
  stream: string,
  { deadLetters }: Diagnosis,
  location: Location | undefined,
): string[] {
  if (!deadLetters) return [];
  const { rows, isMore, outOfOrder } = deadLetters;
  const named = rows.map(({ sequence, key, reason, isRetrying }) =>
    printable(
      `Dead letter: sequence number ${sequence}, key ${quoted(key)} (${reason}${isRetrying ? ', being retried' : ''})`,
    ),
  );
  const first = rows.find(({ isRetrying }) => !isRetrying);
  const published = { stream: publishedNameOf(stream) };
  const commands = [
    ...(isMore
      ? [{ action: 'list-letters', command: toolkitCommand('dead-letters list', published) }]
      : []),
    ...(first
      ? [{ action: 'inspect-letter', command: toolkitCommand('message', published, first.key) }]
      : []),
    ...replayCommandsOf(outOfOrder),
  ];
  return fixLines({
    details: [...named, ...(isMore ? ['There are more.'] : []), ...orderAdviceOf(outOfOrder)],
    otherCommands: locatedAll(commands, location),
  });
}
