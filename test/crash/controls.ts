import type { Fault, Mistake } from './case.ts';
import type { Finding } from './checker.ts';

/**
 * A negative control: a deliberately broken test case on Postgres, in which the checker must find a
 * violated guarantee.
 */
export type Control = {
  /** The name of the scenario that reveals the defect. */
  readonly revealedBy: string;
  readonly fault?: Fault;
  /**
   * The kind of violation that the checker must report. Other kinds do not count, so that a bug
   * which merely breaks the test run is not taken as caught.
   */
  readonly breaks: Finding['kind'];
};

export const controls: Readonly<Record<Mistake, Control>> = {
  'an effect outside the transaction': {
    revealedBy: 'transaction',
    fault: { kind: 'kill', step: 'before COMMIT', count: 2 },
    breaks: 'repeated',
  },
  'an effect after the ack': {
    revealedBy: 'renewed lease',
    fault: { kind: 'kill', step: 'before effect', count: 1 },
    breaks: 'lost',
  },
  'a publish after the commit': {
    revealedBy: 'outbox',
    fault: { kind: 'kill', step: 'after COMMIT', count: 1 },
    breaks: 'lost',
  },
  'a publish outside the transaction': { revealedBy: 'outbox', breaks: 'uncommitted' },
  'a relay that misses late commits': { revealedBy: 'late commit', breaks: 'lost' },
  'a new key for each attempt': {
    revealedBy: 'repeated publish',
    fault: { kind: 'cut after', step: 'before COMMIT', count: 1 },
    breaks: 'repeated',
  },
  'no stream': { revealedBy: 'parking', breaks: 'out of order' },
  'no delay': { revealedBy: 'postpone', breaks: 'early' },
};
