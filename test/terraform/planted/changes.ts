import type { Planted } from './fault.ts';

/**
 * Deliberate input changes that endanger waiting messages in an existing deployment, and that the
 * checks must find. A changed default affects every deployment that omits the input.
 */
export const changeFaults: readonly Planted[] = [
  {
    kind: 'no release for the tasks that call it',
    edits: [
      {
        file: 'variables.tf',
        from: 'optional(string, "handler")',
        to: 'optional(string, "handler-less")',
      },
    ],
    foundBy: 'plan',
    says: /delay\.mode was handler and is now handler-less/,
  },
  {
    kind: 'the removal of a target topic of delayed messages',
    deployment: 'handlerLess',
    edits: [
      { file: 'main.tf', from: 'for topic in var.delay.target_topics :', to: 'for topic in [] :' },
    ],
    foundBy: 'plan',
    says: /may wait for\s+projects\/\S+\/reminders/,
  },
  {
    kind: 'a changed input topic of the dedup function',
    edits: [
      {
        file: 'variables.tf',
        from: 'final   = optional(string)',
        to: 'final   = optional(string, "orders")',
      },
    ],
    foundBy: 'plan',
    says: /topics\.final was\s+"projects\/\S+\/ptk-final"\s+and\s+is\s+now\s+"projects\/\S+\/orders"/,
  },
  {
    kind: 'the same topic as input and output of a delay',
    edits: [
      {
        file: 'variables.tf',
        from: 'delayed = optional(string)',
        to: 'delayed = optional(string, "ptk-final")',
      },
    ],
    foundBy: 'plan',
    says: /topics\.delayed\s+and\s+topics\.final\s+and\s+topics\.fifo\s+are\s+the\s+same\s+topic/,
  },
  {
    kind: 'renamed queues that may hold tasks',
    deployment: 'usedProject',
    edits: [{ file: 'modules/delay/main.tf', from: `-\${var.queues.generation}-`, to: '-' }],
    foundBy: 'plan',
    says: /ptk-delay-1-2 would\s+be\s+deleted/,
  },
];
