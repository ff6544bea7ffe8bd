import { nack, type Verdict } from '../../core/delivery.ts';
import { settledPut } from '../../core/records.ts';
import { dedupIdOf } from '../../dedup/run.ts';
import { decideEarlierRound, type LaterRuns } from './decide-handled.ts';
import { readRun } from './later-runs.ts';
import type { DeadLetterParts } from './parts.ts';

/**
 * A replay starts a new round, and a dead letter's retry continues in that round. This function
 * marks the retry's unfinished records of earlier rounds as given up (protocol 7.4). Otherwise tools
 * would report those records as hung or failing until they expire.
 * @param claimedRound the round in which the retry is about to run, if it runs
 * @returns the verdict that postpones the retry while one of those records has a lease
 * @throws STORE_UNAVAILABLE
 */
export async function giveUpEarlierRounds(
  parts: DeadLetterParts,
  { letter, message, key, cursor }: LaterRuns,
  claimedRound?: number,
): Promise<Verdict | undefined> {
  for (let { round } = letter; round < (cursor?.round ?? 0); round++) {
    const keyed = { consumer: letter.consumer, key, round };
    let current = round === claimedRound ? undefined : await readRun(parts, keyed);
    while (current) {
      const decision = decideEarlierRound(current, message.messageId);
      if (decision.kind === 'wait') return nack('inProgress', decision.ms);
      if (decision.kind === 'keep') break;
      const { write } = decision;
      const records = { ...parts, store: parts.records };
      const put = await settledPut(records, dedupIdOf(keyed), write, current.version, write.ttlMs);
      current = put.kind === 'applied' ? undefined : put.current;
    }
  }
  return undefined;
}
