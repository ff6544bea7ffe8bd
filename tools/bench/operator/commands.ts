import { consumer, topic } from './incident.ts';

/** `LETTER` stands for the id of a dead letter, and `CAUSE` for a cause of blocked streams. */
export const reading = [
  'status',
  'doctor',
  'migrate',
  'message done-7',
  'message down-7',
  'message refused-7',
  'message later-7',
  'message unknown',
  'streams blocked',
  'streams status done-7',
  'streams status down-7',
  'dead-letters groups',
  'dead-letters list',
  'dead-letters list --stream done-7',
  'dead-letters list --error RangeError',
  'dead-letters show LETTER',
  'redrive --list',
  'delay status',
  'delay list',
  `delay list --topic ${topic}`,
  'delay list --stream done-7',
  'delay get later-7',
];

export const previews = [
  'streams resume --all --dry-run',
  'streams skip --all --dry-run',
  'dead-letters retry --all --dry-run',
  'dead-letters discard --all --dry-run',
  `subscriptions replay ${consumer} --from START --dry-run`,
  'erase --stream done-8',
  `consumer remove ${consumer} --force`,
];

export const smallChanges = [
  'doctor --live',
  'relay --once',
  'message refused-1 --retry',
  'streams resume down-1',
  'streams skip down-2 --number 1 --yes',
  'streams reset down-3 --to 1 --yes',
  'streams replay done-1 --from 1 --yes',
  'dead-letters retry LETTER',
  'dead-letters discard --key refused-2 --yes',
  'dead-letters import',
  'delay cancel later-1 --yes',
  'delay reschedule later-2 --at 2100-01-01T00:00:00Z',
  `subscriptions pause ${consumer}`,
  `subscriptions resume ${consumer}`,
  `subscriptions skip-lost ${consumer} --yes`,
];

/** Each leaves work for those that follow. */
export const bulkChanges = [
  'delay repair',
  'restored --yes',
  'streams skip --cause CAUSE --yes',
  'streams resume --all --yes',
  'dead-letters discard --reason invalid --yes',
  'dead-letters retry --all --yes',
  `subscriptions replay ${consumer} --from START --yes`,
  'erase --stream done-8 --yes',
  `consumer remove ${consumer} --force --yes`,
];
