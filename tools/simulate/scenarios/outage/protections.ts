import { force, remove, rewrite, setValue, skipAwait } from '../../planting/mutations.ts';
import type { Protection } from '../../planting/protection.ts';

/** The protections of the commands for a whole subscription, and of blocked streams. */
export const outageProtections: readonly Protection[] = [
  { name: 'a blocked stream retries slowly', bug: setValue('undefined') },
  { name: 'a stream that a command unblocks is swept even if the command dies', bug: remove },
  { name: 'a rejected entry keeps its body until its dead letter is stored', bug: skipAwait },
  { name: 'a busy stream gives up its slot to other work', bug: setValue('false') },
  // Pause
  { name: 'a pause uses no delivery attempts', bug: force(false) },
  { name: 'a receiver notices a pause during a long request', bug: setValue('() => {}') },
  {
    name: 'wake-ups continue during a pause',
    bug: rewrite('await $_', 'await Promise.reject(new Error("paused"))'),
  },
  { name: 'a worker that starts during a pause handles no message', bug: remove },
  { name: 'a receiver reads the stored pause before it handles a push', bug: remove },
  // Lost messages
  { name: 'a pause does not count as a wait for a missing message', bug: setValue('waitedMs') },
  {
    name: 'a message that may still be in the backlog is not skipped as lost',
    bug: setValue('true'),
  },
  // Removal of a consumer
  { name: 'a consumer that is in use is not removed', bug: setValue('false') },
  { name: 'a removal leaves the messages of other consumers', bug: setValue('() => true') },
  {
    name: 'a removal leaves the cursors of a consumer with a longer name',
    bug: rewrite(
      '$remove($place, $records, $prefix)',
      '$remove($place, $records, $prefix.slice(0, -1))',
    ),
  },
  { name: 'a removal ends the pause of a deleted subscription', bug: remove },
  // Replay
  { name: 'a replay runs a message once', bug: rewrite('$isAbsent || $_', '$isAbsent') },
  {
    name: 'a replayed stream waits for its first replayed message',
    bug: rewrite('$_ ?? $sequence', '$sequence'),
  },
  { name: 'a worker that may have missed a replay does not ack a finished message', bug: remove },
  { name: 'a blocked stream that a replay rewinds is swept again', bug: setValue('false') },
  { name: 'a run ends when a replay begins', bug: remove },
  {
    name: 'a replay includes a delayed message by its publish time',
    bug: rewrite('Math.max($stamp, $_)', '$stamp'),
  },
  { name: 'a replay does not end while its messages arrive', bug: force(false) },
  {
    name: 'a replay ends when no more messages arrive',
    bug: rewrite('$end($directive, $result, $now)', '$directive'),
  },
  {
    name: 'a replay passes only messages that were handled before',
    bug: rewrite('Math.min($isTooOld ? $own : $previous, $_)', '$previous'),
  },
  { name: 'a cancelled replay runs no further message', bug: setValue('undefined') },
  { name: 'a replayed send with other data does not fail', bug: setValue('false') },
  // Erase and discard
  { name: 'a seek does not bring a discarded message back', bug: remove },
  { name: 'a seek does not bring an erased message back', bug: remove },
  { name: 'a message that is published after a removal runs', bug: setValue('true') },
];
