import type { Fault, Mistake } from './case.ts';
import type { Finding } from './checker.ts';

/** A case on Postgres in which the checker must find a violation. */
export type Control = {
  readonly scenario: string;
  readonly fault?: Fault;
  /** Only this finding counts, so that a bug which merely breaks the run is not taken as caught. */
  readonly breaks: Finding['kind'];
};

export const controls: Readonly<Record<Mistake, Control>> = {
  'an effect outside the transaction': {
    scenario: 'transaction',
    fault: { kind: 'kill', step: 'before COMMIT', count: 2 },
    breaks: 'repeated',
  },
  'an effect after the ack': {
    scenario: 'renewed lease',
    fault: { kind: 'kill', step: 'before effect', count: 1 },
    breaks: 'lost',
  },
  'a publish after the commit': {
    scenario: 'outbox',
    fault: { kind: 'kill', step: 'after COMMIT', count: 1 },
    breaks: 'lost',
  },
  'a publish outside the transaction': { scenario: 'outbox', breaks: 'uncommitted' },
  'a relay that misses late commits': { scenario: 'late commit', breaks: 'lost' },
  'a new key for each attempt': {
    scenario: 'repeated publish',
    fault: { kind: 'cut after', step: 'before COMMIT', count: 1 },
    breaks: 'repeated',
  },
  'no stream': { scenario: 'parking', breaks: 'out of order' },
  'no delay': { scenario: 'postpone', breaks: 'early' },
};
