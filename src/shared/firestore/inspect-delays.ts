import type { DocumentSnapshot } from '@google-cloud/firestore';
import { hash, keyHashOf } from '../core/message.ts';
import { isReadable } from '../core/records.ts';
import { type DelayRecord, releaseFailureIn } from '../delay/ledger.ts';
import { readHistogram } from '../delay/status.ts';
import type { DelayQueries, DelayRow } from '../store/inspection.ts';
import { everyShard } from './delays.ts';
import { type Reader, writtenOf } from './inspect-reader.ts';
import { storedOf } from './records.ts';

const fields = ['v', 'id', 'key', 'state', 'dueAt', 'target', 'seqRef', 'messageId', 'generation', 'recurrence', 'queue', 'failure'];

export function delayQueries({ collection, documents, list, some, page, count }: Reader): DelayQueries {
  const delays = collection('ptk-delays');
  const pending = delays.where('state', '==', 'pending').where('shard', 'in', everyShard).orderBy('dueAt');
  return {
    pendingDelays(limit, { after, dueByMs } = {}) {
      const due = dueByMs === undefined ? pending : pending.where('dueAt', '<=', new Date(dueByMs));
      return page(due.select(...fields), ['dueAt'], limit, after, (document) => (isCurrent(document) ? delayRowOf(document) : undefined));
    },
    countDelays(fromMs, untilMs, limit) {
      const from = pending.where('dueAt', '>=', new Date(fromMs));
      return count(Number.isFinite(untilMs) ? from.where('dueAt', '<', new Date(untilMs)) : from, limit);
    },
    delayById: async (id) => (await documents([delays.doc(hash(id))], fields)).map(delayRowOf)[0],
    async delaysOfKey(key, limit) {
      const ofKey = delays.where('keyHash', '==', keyHashOf(key)).limit(limit);
      return (await list(ofKey.select(...fields))).flatMap((document) => delayRowOf(document) ?? []).filter((delay) => delay.key === key);
    },
    async lateness(fromMs, limit) {
      const hours = collection('ptk-lateness').where('hourAt', '>=', new Date(fromMs)).orderBy('hourAt');
      return (await some(hours, limit, (document) => (isCurrent(document) ? readHistogram(document.get('counts')) : undefined))).rows;
    },
  };
}

const isCurrent = (document: DocumentSnapshot): boolean => isReadable({ v: document.get('v') });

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
