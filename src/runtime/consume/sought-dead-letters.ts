import type { Message } from '../../shared/core/message.ts';
import { settledGet } from '../../shared/core/records.ts';
import { deadLetterIdOf } from '../../shared/failures/dead-letters/decide.ts';
import type { RetryOwner } from '../../shared/failures/dead-letters/store.ts';
import { wasSought } from '../../shared/fifo/directives/decide.ts';
import type { RuntimeContext } from '../context/context.ts';
import { letterStorePartsOf } from '../context/dead-letters.ts';

/**
 * Whether the seek after a restore has brought back an open dead letter, which must wait for an
 * operator's decision.
 * @throws STORE_UNAVAILABLE
 */
export async function isSoughtDeadLetter(
  context: RuntimeContext,
  owner: RetryOwner,
  message: Message,
): Promise<boolean> {
  const { messageId, publishTimeMs = Number.POSITIVE_INFINITY } = message;
  if (!wasSought(context.directives.of(owner.subscription), publishTimeMs)) return false;
  const letter = await settledGet(
    await letterStorePartsOf(context),
    deadLetterIdOf(owner, message),
  );
  const stored = letter?.record.state === 'dead' && letter.record.message;
  // A copy that was published after the dead letter gets its attempt, as without a seek.
  return stored ? messageId === stored.messageId || publishTimeMs < stored.publishTimeMs : false;
}
