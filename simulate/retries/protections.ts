import type { Protection } from '../protection.ts';

const cut = (name: string, file: string, line: string, without: string): Protection => ({ name, file, line, without });

/** The lines that keep the promises of retries, ordering keys, batches, rate and pause. */
export const retriesProtections: readonly Protection[] = [
  cut('a copy waits for the retry of its message', 'shared/dedup/decide.ts', 'wait?.rev === rev ? restOfWait(wait, current) : 0', '0'),
  cut(
    'a parked message waits for its retry',
    'shared/fifo/decide.ts',
    "if (restMs !== undefined && restMs > 0) return { kind: 'waiting', retryAfterMs: restMs };",
    '',
  ),
  cut('the back-off doubles', 'shared/core/retry-policy.ts', 'Math.max(minMs, 1) * 2 ** (failures - 1)', 'minMs'),
  cut('a subscription without a policy gets a back-off', 'runtime/retries.ts', '? defaultBackOff : undefined', '? undefined : undefined'),
  cut(
    'a message is acked only if its wait is stored',
    'runtime/retries.ts',
    "return nack('storeUnavailable', 1_000);",
    "return ack('scheduled');",
  ),
  cut('a stored message stays until it is finished', 'shared/retries/run.ts', "return nack('storeUnavailable');", 'return verdict;'),
  cut('a timer ends the wait of a stream', 'shared/fifo/run.ts', 'if (stops.wait) await layer.wake?.(place.stream, stops.wait);', ''),
  cut(
    'a stream stops at a message that waits',
    'shared/fifo/failures.ts',
    'verdict.wait ? waits(verdict.wait, released)',
    "verdict.wait ? (layer.wake?.(item.place.stream, verdict.wait), { kind: 'passes', verdict: ack('parked'), blocked: null })",
  ),
  cut(
    'a stored copy is deleted while dedup knows its message',
    'runtime/retries.ts',
    '.ttlSeconds * 1_000) / 2;',
    '.ttlSeconds * 1_000) * 100;',
  ),
  cut('a requested wait is no attempt', 'shared/dedup/run.ts', "ended.state === 'released' ? 1 : 0", '0'),
  cut(
    'a requested wait is no attempt in a transaction',
    'shared/dedup/inbox.ts',
    'await count(delivery, -1, wait)',
    'await count(delivery, 0, wait)',
  ),
  cut(
    'a requested wait is no attempt in a stream',
    'shared/fifo/failures.ts',
    'waits(verdict.wait, released)',
    'waits(verdict.wait, failed)',
  ),
  cut(
    'the last attempt is not given up before it has run',
    'shared/core/retry-policy.ts',
    'attempt >= policy.attempts',
    'attempt + 1 >= policy.attempts',
  ),
  cut(
    'the time in a queue is no time of failing',
    'shared/retries/run.ts',
    'record.isQueued ? Math.ceil(nowMs) : record.agedFromMs',
    'record.agedFromMs',
  ),
  cut(
    'a stored retry is for its own subscription alone',
    'shared/firestore/due-order.ts',
    'JSON.stringify([consumer, subscription])',
    "''",
  ),
  cut(
    'a message waits for the one before it in its ordering key',
    'shared/transports/pull-ordering.ts',
    '?.late ?? queues.get(key);',
    '?.late;',
  ),
  cut(
    'no message passes a nacked one of its ordering key',
    'shared/transports/pull-ordering.ts',
    'if (isAcked && next && !next.isSettled) {',
    'if (next && !next.isSettled) {',
  ),
  cut(
    'no late delivery passes a nacked one of its ordering key',
    'shared/transports/pull-ordering.ts',
    'if (nacked) fail(key, nacked.message);',
    '',
  ),
  cut('no delivery passes a stored message of its ordering key', 'runtime/retries.ts', 'if (place?.last) queued.add(message);', ''),
  cut(
    'the stored messages of an ordering key run in turn',
    'shared/retries/run.ts',
    'first?.id === id ? undefined : first?.record',
    'undefined',
  ),
  cut(
    'a batch is cut at its size',
    'shared/batch/decide.ts',
    'if (batch.length >= size) return batch.slice(0, size);',
    'if (batch.length > size) return batch;',
  ),
  cut(
    'a batch in a transaction leaves duplicates out',
    'shared/batch/decide.ts',
    'const decision = decideInbox(marker, claim);',
    'const decision = decideInbox(undefined, claim);',
  ),
  cut('a batch has the messages of a stream in order', 'shared/batch/dedup.ts', 'await seat?.earlier;', ''),
  cut(
    'the second half of a batch waits for a failed message of its stream',
    'shared/batch/calls.ts',
    '!entry.line?.isStopped && !entry',
    '!entry',
  ),
  cut(
    'a batch commits with its dedup records',
    'shared/batch/commits.ts',
    'return { records, cursors:',
    'return { records: records.slice(1), cursors:',
  ),
  cut('a batch that fails is split', 'shared/batch/calls.ts', "entries.length > 1 && decideResult(result) === 'split'", 'false'),
  cut('a batch that fails in a transaction is split', 'shared/batch/commits.ts', "decideResult(result) === 'split'", 'false'),
  cut('a pause stops work that has begun', 'runtime/controls.ts', 'if (isPaused || (rate && isClosing))', 'if (rate && isClosing)'),
  cut('each start of a handler waits for the rate', 'runtime/rate.ts', 'if (leftMs() > 0) break;', ''),
];
