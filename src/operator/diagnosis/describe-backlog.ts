import { quoted } from '../../shared/core/quoted.ts';
import type { Backlog } from './read-backlogs.ts';

const subjects = {
  streams: ['stream waits', 'streams wait'],
  retries: ['stored message waits', 'stored messages wait'],
  outbox: ['outbox message waits', 'outbox messages wait'],
  delays: ['due delayed message waits', 'due delayed messages wait'],
} as const;

/** @param longest the longest wait, as the tool writes a duration */
export function describeBacklog({ of, consumer, count }: Backlog, longest: string): string {
  const subject = `${count.isMore ? 'At least ' : ''}${count.count} ${subjects[of][Number(count.count > 1)]}`;
  const where =
    consumer === undefined
      ? 'in a backlog that is being published'
      : `behind the backlog of ${quoted(consumer)}`;
  return `${subject} ${where}. The longest wait is ${longest}.`;
}
