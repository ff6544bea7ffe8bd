import type { SimulatedPromise } from '../../checks/guarantee.ts';
import { releasePromise } from '../../checks/releases.ts';
import { diagnosisPromises } from './diagnosis-guarantees.ts';
import { handlingPromises } from './handling-guarantees.ts';
import type { Outcome } from './outcome.ts';
import { publishingPromises } from './publishing-guarantees.ts';

export const promises: readonly SimulatedPromise<Outcome>[] = [
  releasePromise<Outcome>(),
  ...publishingPromises,
  ...handlingPromises,
  ...diagnosisPromises,
];
