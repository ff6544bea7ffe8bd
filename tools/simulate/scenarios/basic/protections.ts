import {
  emptyBody,
  force,
  remove,
  rewrite,
  setValue,
  skipAwait,
} from '../../planting/mutations.ts';
import type { Protection } from '../../planting/protection.ts';

export const basicProtections: readonly Protection[] = [
  { name: 'a write whose response was lost is recognized', bug: force(false) },
  {
    name: 'a write is identified by its run, not only by its revision',
    bug: rewrite('$sameRevision && $_ && $_', '$sameRevision'),
  },
  {
    name: 'a lease is renewed while its handler runs',
    bug: rewrite('$_.finally($next)', 'Promise.resolve().finally($next)'),
  },
  { name: 'no revision is used twice', bug: rewrite('Math.max($_, $stored)', '$stored') },
  { name: 'a result never overwrites the record of another run', bug: remove },
  { name: 'reading a signal checks its lease', bug: remove },
  { name: 'a signal aborts when its lease expires', bug: emptyBody },
  { name: 'a claim that is applied late is released', bug: remove },
  { name: 'a key is held until its lease expires', bug: force(true) },
  { name: 'a finished key does not run again', bug: force(false) },
  {
    name: "a finished key does not run again in a stream's transaction",
    bug: rewrite('$decide($_, $claim, $attempts)', '$decide(undefined, $claim, $attempts)'),
  },
  { name: 'a result that could not be stored is written later', bug: remove },
  {
    name: 'a process that was frozen renews its lease before it runs the handler',
    bug: remove,
    also: { name: 'a lease is checked again after the wait for a permit', bug: remove },
  },
  { name: 'a duplicate is not acked if the run that it joined failed', bug: remove },
  {
    name: 'a new record never overwrites an existing one',
    bug: rewrite('$batch.create', '$batch.set'),
  },
  {
    name: 'each write of a shared call gets its own result',
    bug: rewrite(
      '$statuses.map($convert)',
      "$statuses.map((_, __, [first = '']) => $convert(first))",
    ),
  },
  {
    name: 'a write that fails in a shared call is sent again',
    bug: rewrite("'alone'", "{ response: ['0.0'] }"),
  },
  {
    name: 'a record is updated only if it is unchanged since the read',
    bug: rewrite('$batch.update($ref, $fields, $_)', '$batch.update($ref, $fields)'),
  },
  { name: 'a stream is held until its lease expires', bug: remove },
  { name: 'a message waits for the one before it in its stream', bug: remove },
  { name: 'a message behind the cursor does not run again', bug: remove },
  { name: 'an early message is acked only after it is stored', bug: skipAwait },
  { name: 'a sweep runs parked messages that were left behind', bug: force(true) },
  {
    name: 'a message that reads an uncommitted write gets its own transaction',
    bug: rewrite('$_ || $lostReads', '$lostReads'),
  },
  {
    name: 'the cursor shows whether a transaction committed',
    bug: rewrite('$found && $_', '$found'),
  },
  { name: 'a counter drops only published messages', bug: remove },
  {
    name: 'a group that was not published stays in its counter',
    bug: rewrite('$_.size === $_.length', 'true'),
  },
  { name: 'a relay moves messages from counters to the outbox', bug: setValue('0') },
  {
    name: 'a message gets a dedup record if its cursor did not move',
    bug: rewrite('$asked.recordInCursor($_)', '$asked.recordInCursor()'),
  },
  { name: 'the cursor replaces the dedup record only for the first run', bug: setValue('true') },
  {
    name: 'a counter assigns each sequence number once',
    bug: rewrite('$batch.update($ref, $fields, $_)', '$batch.update($ref, $fields)'),
  },
  { name: 'a task of an older generation publishes nothing', bug: remove },
  { name: 'a cancelled message is not released', bug: rewrite("$_ === 'cancelled'", 'false') },
  {
    name: 'a message cannot be cancelled during its release',
    bug: rewrite("$state === 'pending' || $_", "$state !== 'fired'"),
  },
  { name: 'a transaction stores the tombstones of the messages that it ends', bug: setValue('[]') },
  { name: 'a release that has failed or crashed is retried without a task', bug: force(false) },
  { name: 'an entry is not released while another run holds it', bug: force(false) },
  { name: "an entry is released only when it is due by the store's clock", bug: remove },
  {
    name: 'a relay on standby sweeps for abandoned entries',
    bug: rewrite('$isSweep && !$_ && $_', '$isSweep'),
  },
  { name: 'the relay publishes what a publisher left behind', bug: force(true) },
  {
    name: 'an entry is marked only after its message is published',
    bug: rewrite('await $publishing', '$publishing.catch(() => {}), []'),
  },
  { name: 'a dead letter is saved before the cursor passes it', bug: skipAwait },
  {
    name: 'a record is valid until its TTL expires',
    bug: rewrite('!$_($stored)', '$stored.nowMs >= $stored.writtenAtMs + $stored.record.leaseMs'),
  },
  { name: 'a record has a TTL', bug: force(true) },
  { name: 'a lease that has ended is not renewed', bug: force(true) },
  {
    name: 'a fence grows even if the store has lost its record',
    bug: rewrite('$isNew ? $_ : $next', '$isNew ? 1 : $next'),
  },
  {
    name: 'a publisher retry with different attributes is a duplicate',
    bug: rewrite('$hasOwn ? $own : $_($message)', '$hasOwn ? $own : fingerprintOf($message)'),
  },
  { name: 'a crash counts as an attempt', bug: force(false) },
  {
    name: 'a crash counts as an attempt in a stream',
    bug: rewrite('$cursor.attempts + $_', '$cursor.attempts'),
  },
  { name: 'a handler that hangs loses its key', bug: setValue('undefined') },
  { name: 'a redrive resets the attempts of a message', bug: rewrite('$_.attempts === 0', 'true') },
  { name: 'a redrive renumbers a message that used up its attempts', bug: setValue('false') },
  { name: 'a skipped message that arrives later is not a duplicate', bug: force(false) },
  { name: 'a parked message that is skipped becomes a dead letter', bug: remove },
  { name: 'a parked message that a reset passes becomes a dead letter', bug: force(false) },
  { name: 'a command does not change a stream that is held', bug: force(false) },
  { name: 'a replay uses new dedup keys', bug: rewrite('$_ > 0', 'false') },
  { name: 'a stream whose handler hangs is logged', bug: force(true) },
  {
    name: 'a stream whose first message is missing is listed',
    bug: rewrite("$_ === 'unknown'", 'false'),
  },
  {
    name: 'a function publishes its dead letters to the configured topic',
    bug: rewrite(
      '$create($runtime, $_)',
      '$create({ ...$runtime, config: { ...$runtime.config, deadLetterTopic: undefined } })',
    ),
  },
  {
    name: 'the fifo function runs the relay on a schedule',
    bug: rewrite("{ ...$others, '/relay': $_ }", '{ ...$others }'),
  },
  {
    name: 'a process releases delayed messages even if it uses no delays',
    bug: setValue('$0.filter((source) => source !== releases)'),
  },
  { name: 'a subscription sweeps its parked messages', bug: force(false) },
];
