import { BoundedCache } from '../../core/bounded-cache.ts';
import { textOf, unlessUnreadable } from '../../core/errors.ts';
import type { Message } from '../../core/message.ts';
import { settledPut } from '../../core/records.ts';
import { readOwnRecord } from '../../dedup/accepted.ts';
import { decideExtension } from '../../dedup/decide.ts';
import { validWorkOf } from '../../dedup/identity.ts';
import { recordIdsOf } from '../../dedup/senders.ts';
import type { FifoLayer } from '../options.ts';
import type { StreamPosition } from '../store.ts';
import type { Listed, Lowest, WorkLimit } from '../stream-item.ts';
import { readPage } from './large-messages.ts';

const checksPerTtl = 16;
/** A record may have been written under a shorter TTL than the current one. */
const longestIntervalMs = 12 * 3_600_000;
const pageSize = 20;
const rememberedStreams = 100_000;

/** How long a check took, and the longest time until the stream's next sweep. */
export type DuplicateCheck = { readonly tookMs: number; nextInMs(): number };

/**
 * A parked message may repeat the key of a finished message, and wait for longer than that key is
 * remembered. So sweeps extend such dedup records (protocol 4.10). The wait is divided into
 * periods, and the first sweep of each period runs the check, in whichever process. A duplicate
 * that is parked in the last eighth of the record's lifetime may come too late.
 */
export function createDuplicateCheck(layer: FifoLayer) {
  const { store, clock, log, dedup, sweepAfterMs } = layer;
  const everyMs = Math.max(
    Math.min(Math.ceil(dedup.ttlMs / checksPerTtl), longestIntervalMs),
    sweepAfterMs,
  );
  const records = dedup.store && { ...layer, store: dedup.store };
  /** When each stream's last check began, and where it continues if it was cut short. */
  const checks = new BoundedCache<string, { atMs: number; next: StreamPosition | undefined }>(
    rememberedStreams,
  );

  const extend = async (message: Message, round: number | undefined) => {
    const work = validWorkOf(message, dedup.rules);
    if (!records || !work) return;
    for (const idOfKey of recordIdsOf(dedup.rules.consumer, message, work.key, round)) {
      const own = await readOwnRecord(records, idOfKey, work);
      for (const [id, current] of new Map([[idOfKey, own.ofKey] as const, [own.id, own.current]])) {
        const write = current && decideExtension(current);
        if (write) await settledPut(records, id, write, current.version, write.ttlMs);
      }
    }
  };

  const extendAll = async ({ position: lowest, cursor }: Lowest, { mayContinue }: WorkLimit) => {
    const { stream } = lowest;
    let next: StreamPosition | undefined = checks.get(stream)?.next ?? lowest;
    const atMs = clock.nowMs();
    try {
      while (next && mayContinue()) {
        const page = await readPage(layer, next, pageSize);
        // An unreadable record is reported when its message has its turn.
        await Promise.all(
          page.map((message) => extend(message, cursor?.record.round).catch(unlessUnreadable)),
        );
        const end: StreamPosition = { ...next, seq: next.seq + Math.max(page.length, 1) };
        next = page.length === pageSize ? end : await store.lowestFrom(end);
      }
    } catch (error) {
      log.warn({ stream, reason: textOf(error) }, 'parked messages not checked for duplicates');
    }
    checks.set(stream, { atMs, next });
  };

  return async (
    lowest: Lowest,
    sweep: WorkLimit & { readonly listed?: Listed },
  ): Promise<DuplicateCheck> => {
    const { message, parkedAtMs } = lowest;
    const { stream, epoch, seq } = lowest.position;
    const { listed } = sweep;
    const sinceMs = Math.min(parkedAtMs, message.publishTimeMs ?? parkedAtMs);
    const periodStartMs = () =>
      sinceMs + Math.floor(Math.max(clock.nowMs() - sinceMs, 0) / everyMs) * everyMs;
    const { atMs = 0, next } = checks.get(stream) ?? {};
    const fromMs = periodStartMs();
    // Every sweep moves the due time, which so shows whether another process has swept this period.
    const isListed = listed?.epoch === epoch && listed.seq === seq;
    const sweptAtMs = isListed && parkedAtMs < fromMs ? listed.dueAtMs - sweepAfterMs : 0;
    const startedAtMs = clock.monotonicMs();
    if (records && (next || Math.max(sinceMs, atMs, sweptAtMs) < fromMs))
      await extendAll(lowest, sweep);
    return {
      tookMs: Math.floor(clock.monotonicMs() - startedAtMs),
      nextInMs: () =>
        checks.get(stream)?.next ? sweepAfterMs : periodStartMs() + everyMs - clock.nowMs(),
    };
  };
}
