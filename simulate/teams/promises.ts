import type { SimulatedPromise } from '../checks.ts';
import { diagnosisPromises } from './diagnosis-promises.ts';
import { handlingPromises } from './handling-promises.ts';
import type { Outcome } from './outcome.ts';
import { publishingPromises } from './publishing-promises.ts';

export const promises: readonly SimulatedPromise<Outcome>[] = [
  ...publishingPromises,
  ...handlingPromises,
  ...diagnosisPromises,
];
