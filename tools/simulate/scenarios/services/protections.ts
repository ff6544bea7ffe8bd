import { force, remove, rewrite, setValue } from '../../planting/mutations.ts';
import type { Protection } from '../../planting/protection.ts';

/** The protections that only the `services` scenario depends on. */
export const servicesProtections: readonly Protection[] = [
  // Separate databases
  { name: "a subscriber reads only its publisher's outbox", bug: setValue('true') },
  {
    name: 'a new subscription waits for an earlier message that is delayed',
    bug: rewrite('Math.max($numberedMs, $_)', '$numberedMs'),
  },
  {
    name: 'a new subscription does not wait for a delayed message that it has handled',
    bug: force(true),
  },
  // Origins
  {
    name: 'a stream is ordered per origin',
    bug: remove,
    also: { name: 'a further origin gets a cursor of its own', bug: remove },
  },
  { name: "a stream that waits does not hold up another origin's messages", bug: remove },
  // Restores
  {
    name: 'a message that was numbered again after a restore is not a duplicate',
    bug: rewrite('$_ ? $_ : undefined', 'undefined'),
  },
  {
    name: 'a rolled-back message does not take the place of a new message',
    bug: rewrite('$_ ? $_ : undefined', 'undefined'),
  },
  {
    name: 'a message from after a restore waits for its own predecessor',
    bug: force(false),
  },
  { name: 'a stream finishes its old epoch before it continues in a new one', bug: remove },
  { name: 'a key that recurs after a restore blocks its stream', bug: setValue('false') },
  {
    name: 'a message whose position is taken after a restore is not dropped',
    bug: setValue("({ kind: 'decided', verdict: { kind: 'ack', reason: 'parked' } })"),
  },
  {
    name: 'a misplaced message is removed only once it is stored elsewhere or done',
    bug: remove,
  },
  { name: 'parking a failed message does not replace another parked message', bug: force(true) },
  {
    name: 'a run continues only with a message that names its predecessor',
    bug: setValue('true'),
  },
  {
    name: 'a rolled-back message keeps its dead letter when it guards its replacement',
    bug: rewrite('$hasSameNumber && $_', '$hasSameNumber'),
  },
  { name: 'a rolled-back message does not run once its replacement has started', bug: remove },
  // Expiry
  {
    name: 'a stream that changes its name waits for its earlier messages',
    bug: setValue('undefined'),
  },
  {
    name: 'a message that is published days late reports its late predecessors',
    bug: setValue('undefined'),
  },
  { name: 'a cursor does not expire while a further origin has parked messages', bug: remove },
  {
    name: 'the cursor of an unfinished stream does not expire',
    bug: rewrite('!$_ && $isIdle', '$isIdle'),
    also: {
      name: 'the expiry finds the parked message of a blocked stream',
      bug: setValue('undefined'),
    },
  },
  { name: 'a cursor with parked messages does not expire', bug: setValue('true') },
  { name: 'a counter with delayed messages does not expire', bug: remove },
  { name: 'a counter with unpublished messages does not expire', bug: setValue('true') },
  { name: 'a stream continues after its cursor has expired', bug: force(true) },
  { name: 'a message names the unpublished messages before it', bug: remove },
  {
    name: 'a stream that has waited for days for its first message is not taken as expired',
    bug: remove,
  },
  // Cursors whose source is stale or missing
  {
    name: 'a cursor that has moved without its source does not show a restore',
    bug: rewrite('$hasStamp && $_ === $_ && $isNext', '$hasStamp && $isNext'),
  },
  {
    name: 'a cursor without an origin takes the first origin of its epoch',
    bug: rewrite('$origin ?? $_', '$origin'),
    also: { name: "a message of a cursor's epoch is not moved to a further origin", bug: remove },
  },
];
