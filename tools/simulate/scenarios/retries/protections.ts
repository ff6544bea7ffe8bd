import { force, remove, rewrite, setValue } from '../../planting/mutations.ts';
import type { Protection } from '../../planting/protection.ts';

/**
 * The protections of retries, ordering keys, batches, rate limits, pauses, timeouts and crashes.
 */
export const retriesProtections: readonly Protection[] = [
  { name: 'a duplicate waits for the retry of its message', bug: setValue('0') },
  { name: 'a parked message waits for its retry', bug: setValue('undefined') },
  { name: 'the back-off doubles', bug: force(true) },
  {
    name: 'a message is acked only if its wait is stored',
    bug: rewrite("$_('storeUnavailable', $_)", "{ kind: 'ack', reason: 'scheduled' }"),
  },
  {
    name: 'a stored retry is kept until its dead letter is saved',
    bug: setValue("{ kind: 'ack', reason: 'processed' }"),
  },
  { name: 'a worker on standby runs overdue records', bug: setValue('false') },
  { name: 'a timer ends the wait of a stream', bug: setValue('true') },
  {
    name: 'a stream stops at a message that waits',
    bug: setValue(
      "action.verdict.wait ? { kind: 'passes', verdict: { kind: 'ack', reason: 'parked' }, blocked: null } : $0",
    ),
  },
  {
    name: 'a stored duplicate is deleted before its dedup record expires',
    bug: setValue('$0 * 200'),
  },
  { name: 'a requested wait is not an attempt', bug: force(false) },
  { name: 'a requested wait is not an attempt in a stream', bug: force(true) },
  {
    name: 'a message gets all of its attempts',
    bug: rewrite('$attempt >= $limit', '$attempt + 1 >= $limit'),
  },
  { name: 'attempts are limited by default', bug: setValue('0') },
  { name: 'a blocked stream retries by default', bug: setValue('{}') },
  { name: 'a message that crashes its workers waits for an operator', bug: setValue('false') },
  { name: 'an unreadable message keeps its place in its stream', bug: force(true) },
  { name: 'a queued message does not age', bug: force(false) },
  {
    name: 'a stored retry runs only in its own subscription',
    bug: rewrite('JSON.stringify($_)', "''"),
  },
  {
    name: 'a message waits for the one before it in its ordering key',
    bug: rewrite('$late ?? $_', '$late'),
  },
  {
    name: 'no message overtakes a nacked one of its ordering key',
    bug: rewrite('$_ && $next && $isOpen', '$next && $isOpen'),
  },
  { name: 'no late delivery overtakes a nacked one of its ordering key', bug: remove },
  { name: 'no delivery overtakes a stored message of its ordering key', bug: setValue('false') },
  { name: 'the stored messages of an ordering key run in order', bug: setValue('undefined') },
  {
    name: 'a batch never exceeds its size',
    bug: rewrite(
      'if ($batch.length >= $size) return $_;',
      'if ($batch.length > $size) return $batch;',
    ),
  },
  { name: 'a batch has the messages of a stream in order', bug: remove },
  {
    name: 'a split batch does not continue a stream after a failure',
    bug: rewrite('$_?.isStopped', 'false'),
  },
  { name: 'a batch commits with its dedup records', bug: setValue('$0.slice(-1)') },
  { name: 'a batch that fails is split', bug: force(false) },
  {
    name: 'a pause also stops messages that were already received',
    bug: rewrite("$_ === 'paused'", 'false'),
  },
  { name: 'each handler call waits for the rate limit', bug: remove },
  { name: 'a worker reserves its starts after those of the others', bug: setValue('0') },
  { name: 'a timeout aborts the signal', bug: remove },
  { name: 'a result after the timeout is ignored', bug: remove },
  { name: 'suspects run one at a time', bug: force(false) },
  {
    name: 'the start of a handler that had to wait is recorded',
    bug: setValue('Promise.resolve(true)'),
  },
  { name: 'no handler starts after close', bug: rewrite("$_ === 'closed'", 'false') },
  { name: 'a message that was only waiting keeps its attempt in a crash', bug: remove },
  { name: 'a crash uses up a single attempt', bug: rewrite('$_ === 1', 'false') },
  { name: 'a crash in isolation counts as an attempt', bug: rewrite("$_ === 'isolated'", 'false') },
  { name: 'a crash beside other handlers does not use the last attempt', bug: setValue('true') },
  { name: 'a suspect does not join a batch', bug: setValue('false') },
  {
    name: 'a transaction commits only if it still holds its key',
    bug: rewrite('$_.version', 'undefined'),
  },
];
