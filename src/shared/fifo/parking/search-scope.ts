import type { SweepPlaces } from '../../core/ports.ts';
import type { RunningWork } from '../../execution/scheduling/timer-driver.ts';

/** The slots of the pull for which a worker searches. */
export interface SearchScope extends Required<SweepPlaces> {
  hasFreeSlot(): boolean;
  /** True while a listener shows that the consumer has no parked message. */
  isNothingParked(): boolean;
}

export type StartSearch = (scope: SearchScope) => RunningWork;
