import { textCaveatOf } from '../../operator/diagnosis/cause-groups.ts';
import type { BlockedGroup } from '../../operator/diagnosis/decide-blocked.ts';
import { toolkitCommand } from '../../operator/diagnosis/toolkit-command.ts';
import { exclusionOf } from '../../operator/streams/decide-bulk.ts';
import { failureLine } from '../../shared/core/errors.ts';
import { quoted } from '../../shared/core/quoted.ts';

export const streamsText = (count: number): string => `${count} stream${count === 1 ? '' : 's'}`;

export const groupLine = ({ cause, count, consumer }: BlockedGroup) =>
  `Cause ${cause.id}: ${streamsText(count)} of consumer ${quoted(consumer)}, ${cause.reason}${cause.failure ? `, ${failureLine(cause.failure)}` : ''}${textCaveatOf({ cause, count })}`;

/**
 * The command that resumes a group of blocked streams, or lists them if each needs its own
 * decision.
 */
export function commandsOfGroup({ consumer, cause }: Pick<BlockedGroup, 'consumer' | 'cause'>) {
  const flags = { cause: cause.id, consumer };
  const [resume, skip] = (['resume', 'skip'] as const).map((verb) =>
    exclusionOf(verb, cause.reason, true) === undefined
      ? toolkitCommand(`streams ${verb}`, { all: true, ...flags })
      : undefined,
  );
  return {
    command: resume ?? toolkitCommand('streams blocked', flags),
    otherCommands: skip === undefined ? [] : [{ action: 'skip', command: skip }],
  };
}
