import type { DocumentSnapshot } from '@google-cloud/firestore';
import { hash, keyHashOf } from '../core/message.ts';
import { isReadable } from '../core/records.ts';
import { type DelayRecord, releaseFailureIn } from '../delay/ledger.ts';
import { readHistogram } from '../delay/status.ts';
import type { DelayQueries, DelayRow } from '../store/inspection.ts';
import { everyShard } from './delays.ts';
import { type Reader, writtenOf } from './inspect-reader.ts';
import { storedOf } from './records.ts';

const fields = [
  'v',
  'id',
  'key',
  'state',
  'dueAt',
  'target',
  'seqRef',
  'messageId',
  'generation',
  'recurrence',
  'queue',
  'failure',
];

export const waitingStates: readonly DelayRecord['state'][] = ['pending', 'releasing'];

export function delayQueries({
  collection,
  documents,
  list,
  some,
  pageByTime,
  count,
}: Reader): DelayQueries {
  const delays = collection('ptk-delays');
  // One query for both states would have more than the 30 disjunctions that Firestore allows.
  const waiting = waitingStates.map((state) =>
    delays.where('state', '==', state).where('shard', 'in', everyShard).orderBy('dueAt'),
  );
  return {
    pendingDelays(limit, { after, dueByMs } = {}) {
      const due = waiting.map((all) =>
        (dueByMs === undefined ? all : all.where('dueAt', '<=', new Date(dueByMs))).select(
          ...fields,
        ),
      );
      return pageByTime(due, 'dueAt', limit, after, currentRowOf);
    },
    async countDelays(fromMs, untilMs, limit) {
      let sum = 0;
      for (const all of waiting) {
        const from = all.where('dueAt', '>=', new Date(fromMs));
        const found = await count(
          Number.isFinite(untilMs) ? from.where('dueAt', '<', new Date(untilMs)) : from,
          limit - sum,
        );
        if (found.isMore) return { count: limit, isMore: true };
        sum += found.count;
      }
      return { count: sum, isMore: false };
    },
    delaysOfTopic(topics, limit) {
      const ofTopic = delays.where('state', 'in', waitingStates).where('target', 'in', topics);
      return some(ofTopic.select(...fields), limit, currentRowOf);
    },
    delayById: async (id) => (await documents([delays.doc(hash(id))], fields)).map(delayRowOf)[0],
    async delaysOfKey(key, limit) {
      const ofKey = delays.where('keyHash', '==', keyHashOf(key)).limit(limit);
      return (await list(ofKey.select(...fields)))
        .flatMap((document) => delayRowOf(document) ?? [])
        .filter((delay) => delay.key === key);
    },
    async lateness(fromMs, limit) {
      const hours = collection('ptk-lateness')
        .where('hourAt', '>=', new Date(fromMs))
        .orderBy('hourAt');
      return (
        await some(hours, limit, (document) =>
          isCurrent(document) ? readHistogram(document.get('counts')) : undefined,
        )
      ).rows;
    },
  };
}

const isCurrent = (document: DocumentSnapshot): boolean => isReadable({ v: document.get('v') });

const currentRowOf = (document: DocumentSnapshot) =>
  isCurrent(document) ? delayRowOf(document) : undefined;

function delayRowOf(document: DocumentSnapshot): DelayRow | undefined {
  const stored = storedOf<DelayRecord>(document);
  if (!stored) return undefined;
  const { failure: _, ...row } = stored.record;
  return {
    ...row,
    ...releaseFailureIn(stored.record),
    ...writtenOf(document, stored),
    version: stored.version,
    body: `ptk-delays/${document.id}`,
  };
}
