import type { BlockReason } from './decide-blocked.ts';

/** What the tools say about a group of blocked streams. */
export const blockExplanations: Readonly<
  Record<BlockReason, { readonly summary: string; readonly advice: string }>
> = {
  'attempts-exhausted': {
    summary: 'In each stream, a message has failed too often, and later messages wait.',
    advice:
      'Fix the cause, then resume them. By default they also retry every 1 to 10 minutes, except after crashes. Skipping makes each failed message a dead letter.',
  },
  diverted: {
    summary: 'Their messages go to a diversion topic.',
    advice: 'Fix the cause, then resume them. The diverted messages stay on that topic.',
  },
  'publisher-restored': {
    summary:
      'The publisher’s database was restored, and the next key of each stream was handled before with other data.',
    advice: 'Resuming makes each such message a dead letter (conflict), and later messages run.',
  },
  'new-epoch': {
    summary: 'The publisher’s counters were recreated, so sequence numbers start at 1 again.',
    advice: 'Check the status of each stream, and reset it once its old messages are handled.',
  },
};
