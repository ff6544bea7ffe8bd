import { remove, setValue, skipAwait } from '../../planting/mutations.ts';
import type { Protection } from '../../planting/protection.ts';

/** The protections of the delay function. */
export const cancellationProtections: readonly Protection[] = [
  { name: 'a message that is repeated with its cancellation stays cancelled', bug: remove },
  { name: 'a repeated cancellation spares a replacement', bug: setValue('true') },
  { name: 'a delayed message is acked only after its task exists', bug: skipAwait },
  { name: 'a cancelled message leaves a tombstone in its stream', bug: remove },
];
