import { orderAdviceOf, replayCommandsOf } from '../../operator/diagnosis/describe-order.ts';
import type { OutOfOrder } from '../../shared/core/diagnosis.ts';
import type { Location } from '../command-line/location.ts';
import { fixLines, locatedAll } from './printed-commands.ts';

/** Warns that a retry changes the message order, and lists the commands that preserve the order. */
export const orderLines = (
  orders: readonly (OutOfOrder | undefined)[],
  location: Location,
): string[] => [
  ...orderAdviceOf(...orders),
  ...fixLines({ otherCommands: locatedAll(replayCommandsOf(...orders), location) }),
];
