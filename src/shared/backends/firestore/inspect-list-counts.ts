import { longestNoteLeaseMs } from '../../dedup/open-runs.ts';
import type { ListCounts } from '../store/inspection.ts';
import { ownedBy, type Reader } from './inspect-reader.ts';
import { idField } from './records.ts';

export const listCounts = ({ collection, countIfIndexed, fetchNowMs }: Reader): ListCounts => ({
  async countLongRuns(afterMs, limit, of) {
    const count = (state: string, fromMs: number) => {
      const renewed = collection('ptk-dedup')
        .where('state', '==', state)
        .where('renewedAt', '>', new Date(fromMs));
      return countIfIndexed(ownedBy(renewed, of).orderBy('renewedAt').orderBy(idField), limit);
    };
    const notesAfterMs = Math.max(afterMs, (await fetchNowMs()) - longestNoteLeaseMs);
    const [claims, notes] = await Promise.all([
      count('running', afterMs),
      count('open', notesAfterMs),
    ]);
    if (!claims || !notes) return undefined;
    const sum = claims.count + notes.count;
    return { count: Math.min(sum, limit), isMore: claims.isMore || notes.isMore || sum > limit };
  },
  countDueEntries: (dueByMs, limit) =>
    countIfIndexed(
      collection('ptk-outbox')
        .where('nextAttemptAt', '<=', new Date(dueByMs))
        .orderBy('nextAttemptAt'),
      limit,
    ),
});
