import type { GroupKey } from '../../shared/dead-letters/inspection.ts';
import { quoted } from '../command-line/quoted.ts';

/** The command line that lists, retries or discards the dead letters of a group. Without an error, it selects those with any error too. */
export function commandOfGroup(verb: 'list' | 'retry' | 'discard', { subscription, reason, errorName, errorCode }: GroupKey): string {
  const flags = [
    `--subscription=${quoted(subscription)}`,
    `--reason=${quoted(reason)}`,
    ...(errorName === '' ? [] : [`--error=${quoted(errorName)}`]),
    ...(errorCode === '' ? [] : [`--code=${quoted(errorCode)}`]),
  ];
  return `pubsub-toolkit dead-letters ${verb} ${flags.join(' ')}`;
}
