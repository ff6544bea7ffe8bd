import { emptyBody, force, remove, rewrite, setValue } from '../../planting/mutations.ts';
import type { Protection } from '../../planting/protection.ts';

/** The protections of a service that has CPU only during requests. */
export const serverlessProtections: readonly Protection[] = [
  { name: 'a stored retry gets a wake-up', bug: setValue('() => {}') },
  {
    name: 'a delivery is acked only after its retry has a wake-up',
    bug: setValue('(atMs) => $0(atMs).catch(() => {})'),
  },
  { name: 'a message that is queued behind a retry gets a wake-up', bug: emptyBody },
  {
    name: 'a pass schedules a wake-up for the next retry',
    bug: rewrite('$source.nextDueAtMs?.()', "$source.counts === 'retries' ? undefined : $0"),
  },
  { name: 'a pass schedules a wake-up for the next sweep', bug: emptyBody },
  { name: 'a pass schedules a wake-up while the outbox has entries', bug: remove },
  { name: 'a pass schedules a wake-up while a counter holds messages', bug: remove },
  {
    name: 'a pass schedules a wake-up for a delayed message that may have no task',
    bug: emptyBody,
  },
  { name: 'a partial pass schedules a wake-up for a full one', bug: remove },
  {
    name: 'a wake-up fails if it cannot create the next one',
    bug: rewrite('$_ ? $_ : $waking', '$waking.catch(() => {})'),
  },
  {
    name: 'a guard stays unacked while only its redelivery would retry the parked head',
    bug: remove,
  },
  { name: 'a failed message is stored only if something will run it', bug: setValue('wait') },
  { name: 'an early message leaves the retry of the head to its redelivery', bug: remove },
  { name: 'without ticks, redeliveries retry a blocked stream', bug: setValue('undefined') },
  { name: 'a pass runs retried dead letters', bug: force(false) },
  { name: 'a wake-up runs the relay', bug: force(false) },
  { name: 'a tick runs the relay', bug: rewrite('$_.pass()', 'Promise.resolve([])') },
  { name: 'a tick runs the stored work of receivers', bug: force(false) },
  {
    name: 'a closing receiver leaves a wake-up to another instance',
    bug: rewrite('if ($_ || $isClosing) return $_;', 'if ($isClosing) return { status: 204 };'),
  },
  { name: 'an event that is not handled is rejected', bug: force(false) },
  {
    name: 'a redelivery after a crash schedules a wake-up for the relay',
    bug: rewrite('$isParked || $_ || $_', '$isParked'),
  },
  { name: 'a wake-up comes within a second of its retry', bug: rewrite('1_000', '10_000') },
  {
    name: 'a wake-up that could not be created is tried again',
    bug: rewrite(
      '$creating.catch(() => $created.delete($at))',
      '$created.set($at, $creating.catch(() => true))',
    ),
  },
  { name: 'wake-ups end when nothing is stored', bug: rewrite('undefined', 'nowMs + 60_000') },
  {
    name: 'a long wait needs few wake-ups',
    bug: rewrite('Math.min($due, $now + $_)', 'Math.min($due, $now + 60_000)'),
  },
  {
    name: 'a retried dead letter gets a wake-up',
    bug: rewrite('$subscription.checkRetries?.()', '$subscription'),
    also: {
      name: 'a receiver schedules a wake-up when it is offered a retry',
      bug: setValue('() => {}'),
    },
  },
  { name: 'a transaction schedules a wake-up before it commits', bug: remove },
  { name: 'a transaction publishes its messages before it resolves', bug: remove },
  { name: 'a commit with unpublished messages schedules a wake-up', bug: remove },
  {
    name: 'runTransaction waits for its messages',
    bug: rewrite('Promise.all($work)', 'void $work'),
  },
  { name: 'a request waits for what its handler sent', bug: setValue('async () => {}') },
  { name: 'a publish that leaves an outbox entry schedules a wake-up', bug: remove },
  {
    name: 'no handler starts after its request is answered',
    bug: remove,
    also: { name: 'a pass waits for all of its parts', bug: remove },
  },
  {
    name: 'close resolves before the process is killed',
    bug: setValue('{ ...$0, totalMs: 60_000 }'),
  },
];
