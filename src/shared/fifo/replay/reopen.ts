import type { Message } from '../../core/message.ts';
import { type StoreParts, settledPut } from '../../core/records.ts';
import { readOwnRecord } from '../../dedup/accepted.ts';
import { type DedupRecord, reopeningOf } from '../../dedup/decide.ts';
import { validWorkOf } from '../../dedup/identity.ts';
import type { KeyLayer } from '../../dedup/key-layer.ts';
import { dedupIdOf } from '../../dedup/run.ts';
import { readKeyOf } from '../../dedup/senders.ts';
import type { Replay } from '../directives/decide.ts';
import { reopenedForReplay } from './decide.ts';

/**
 * Makes a consumer forget that it has handled a replayed message without a stream (protocol 11.4).
 * @returns whether the replay has reopened its key, now or earlier
 * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE
 */
export async function reopenKey(
  records: StoreParts<DedupRecord>,
  rules: KeyLayer['rules'],
  message: Message,
  replay: Replay,
): Promise<boolean> {
  const { publishTimeMs = 0 } = message;
  const isIncluded = publishTimeMs >= replay.fromMs && publishTimeMs <= replay.untilMs;
  const work = isIncluded && validWorkOf(message, rules);
  if (!work) return false;
  const { consumer } = rules;
  const key = await readKeyOf(records, consumer, message, work.key);
  const own = await readOwnRecord(records, dedupIdOf({ consumer, key }), work);
  for (let { current } = own; current;) {
    const write = reopenedForReplay(current, work, replay, records.system.randomId());
    if (!write) return reopeningOf(current.record)?.atMs === replay.atMs;
    const put = await settledPut(records, own.id, write, current.version, write.ttlMs);
    if (put.kind === 'applied') return true;
    ({ current } = put);
  }
  return false;
}
