import type { Timestamp } from '@google-cloud/firestore';
import { retryingShards } from '../dedup/retrying.ts';
import type { CountQueries } from '../store/inspection.ts';
import { waitingStates } from './inspect-delays.ts';
import type { Reader } from './inspect-reader.ts';
import { retryingIn } from './inspect-records.ts';

export function countQueries({
  collection,
  list,
  countIfIndexed,
  fetchNowMs,
}: Reader): CountQueries {
  const parkedOf = (consumer: string) =>
    collection('ptk-parked').where('consumer', '==', consumer).orderBy('dueAt');
  return {
    async countRetrying(limit, of) {
      const records = of
        ? collection('ptk-dedup').where('retrying.consumer', '==', of.consumer)
        : collection('ptk-dedup');
      return countIfIndexed(
        retryingIn(records, Object.values(retryingShards).flat(), await fetchNowMs()),
        limit,
      );
    },
    countAllParked: (limit, of) =>
      countIfIndexed(of ? parkedOf(of.consumer) : collection('ptk-parked'), limit),
    countDelayed(limit, of) {
      const waiting = collection('ptk-delays').where('state', 'in', waitingStates);
      return countIfIndexed(
        of ? waiting.where('target', 'in', of.topics) : waiting.orderBy('shard').orderBy('dueAt'),
        limit,
      );
    },
    async firstParkedAtMs(consumer) {
      const [first] = await list(parkedOf(consumer).limit(1).select('dueAt', 'parkedAt'));
      return (first?.get('parkedAt') as Timestamp | undefined)?.toMillis();
    },
  };
}
