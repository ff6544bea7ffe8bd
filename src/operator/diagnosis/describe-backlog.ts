import { quoted } from '../../shared/core/quoted.ts';
import { backlogAdvice } from './describe.ts';
import type { Backlog } from './read-backlogs.ts';

const subjects = {
  streams: ['stream waits', 'streams wait'],
  retries: ['stored message waits', 'stored messages wait'],
  outbox: ['outbox message waits', 'outbox messages wait'],
  delays: ['due delayed message waits', 'due delayed messages wait'],
} as const;

/** @param longest the longest wait, as the tool writes a duration */
export function describeBacklog(backlog: Backlog, longest: string): string {
  const { of, consumer, count, isUnconfirmed } = backlog;
  const subject = `${count.isMore ? 'At least ' : ''}${count.count} ${subjects[of][Number(count.count > 1)]}`;
  const wait = `The longest wait is ${longest}.`;
  if (consumer === undefined) return `${subject} in a backlog that is being published. ${wait}`;
  return isUnconfirmed
    ? `${subject} for ${quoted(consumer)}. ${wait} ${backlogAdvice.unconfirmed}`
    : `${subject} behind the backlog of ${quoted(consumer)}. ${wait}`;
}
