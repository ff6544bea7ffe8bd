import { remove, rewrite, setValue } from '../../planting/mutations.ts';
import type { Protection } from '../../planting/protection.ts';

/** The protections that keep recovery commands from undoing or repeating each other's work. */
export const recoveryProtections: readonly Protection[] = [
  // Dead letters of handled messages
  { name: 'the dead letter of a handled message is closed', bug: remove },
  { name: 'a key that was given up stays marked in its later attempts', bug: setValue('{}') },
  {
    name: 'a skipped message that has been handled does not become a dead letter again',
    bug: remove,
  },
  // Retry
  {
    name: 'a retry finds the run of a later replay',
    bug: rewrite('Math.max($_, $round)', '$round'),
  },
  { name: 'a retry waits for the replay of its message', bug: remove },
  // Redrive
  {
    name: 'a redrive finds the dedup record without being told the consumer',
    bug: rewrite('[$_, $named]', '[$named]'),
  },
  {
    name: 'a redrive finds the record of a replayed message',
    bug: rewrite('$_.round', 'undefined'),
  },
];
