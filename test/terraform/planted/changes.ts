import type { Planted } from '../trees.ts';

/**
 * Other inputs for a deployment in which messages may wait: whoever changes a default changes them
 * for all that leave it out.
 */
export const changeFaults: readonly Planted[] = [
  {
    kind: 'no release for the tasks that call it',
    tree: 'terraform',
    edits: [
      {
        file: 'variables.tf',
        from: 'optional(string, "handler")',
        to: 'optional(string, "handler-less")',
      },
    ],
    tier: 'B',
    says: /delay\.mode was handler and is now handler-less/,
  },
  {
    kind: 'no way to a topic that messages wait for',
    tree: 'handlerLess',
    edits: [
      { file: 'main.tf', from: 'for topic in var.delay.target_topics :', to: 'for topic in [] :' },
    ],
    tier: 'B',
    says: /may wait for\s+projects\/\S+\/reminders/,
  },
  {
    kind: 'another topic before the subscription of dedup',
    tree: 'terraform',
    edits: [
      {
        file: 'variables.tf',
        from: 'final   = optional(string)',
        to: 'final   = optional(string, "orders")',
      },
    ],
    tier: 'B',
    says: /topics\.final was\s+"projects\/\S+\/ptk-final"\s+and\s+is\s+now\s+"projects\/\S+\/orders"/,
  },
  {
    kind: 'one topic before and behind a delay',
    tree: 'terraform',
    edits: [
      {
        file: 'variables.tf',
        from: 'delayed = optional(string)',
        to: 'delayed = optional(string, "ptk-final")',
      },
    ],
    tier: 'B',
    says: /topics\.delayed\s+and\s+topics\.final\s+and\s+topics\.fifo\s+are\s+the\s+same\s+topic/,
  },
  {
    kind: 'names of queues that hold tasks',
    tree: 'usedProject',
    edits: [{ file: 'modules/delay/main.tf', from: `-\${var.queues.generation}-`, to: '-' }],
    tier: 'B',
    says: /ptk-delay-1-2 would\s+be\s+deleted/,
  },
];
