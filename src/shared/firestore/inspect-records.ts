import type { DocumentSnapshot } from '@google-cloud/firestore';
import { consumerIn } from '../core/message.ts';
import { isReadable } from '../core/records.ts';
import type { DedupRecord } from '../dedup/decide.ts';
import type { DuplicatesRow, FailedRow, RecordQueries } from '../store/inspection.ts';
import { type Reader, writtenOf } from './inspect-reader.ts';
import { storedOf } from './records.ts';

const runFields = ['v', 'key', 'seqRef', 'attempts', 'leaseMs', 'firstSeenAt', 'failure'];
/** All but `result`. */
const recordFields = [...runFields, 'rev', 'state', 'runId', 'ttlMs', 'fingerprint', 'messageId', 'originId'];

export function recordQueries({ collection, documents, some, consumers }: Reader): RecordQueries {
  const records = collection('ptk-dedup');
  const inState = (state: DedupRecord['state']) => records.where('state', '==', state).select(...runFields, 'renewedAt');
  return {
    async records(keys) {
      const refs = keys.map((key) => records.doc(key));
      return (await documents(refs, recordFields)).map((document) => {
        const stored = storedOf<DedupRecord>(document);
        return stored && { ...stored, ...writtenOf(document, stored) };
      });
    },
    async result(key) {
      const [document] = await documents([records.doc(key)], ['result']);
      return document?.exists ? { result: document.get('result') } : undefined;
    },
    recordConsumers: (limit) => consumers('ptk-dedup', limit),
    failedRuns: (limit) => some(inState('failed').orderBy('failure.name').orderBy('failure.code'), limit, failedRowOf),
    longRuns: (limit) => some(inState('running').orderBy('renewedAt'), limit, runOf),
    duplicates(afterMs, limit) {
      const hours = collection('ptk-duplicates').where('hourAt', '>', new Date(afterMs)).orderBy('hourAt', 'desc');
      return some(hours, limit, (document) => storedOf<DuplicatesRow>(document)?.record);
    },
  };
}

function runOf(document: DocumentSnapshot) {
  const [stored, consumer] = [storedOf<DedupRecord>(document), consumerIn(document.id)];
  if (!stored || !isReadable(stored.record) || consumer === undefined) return undefined;
  return { ...stored, record: { ...stored.record, consumer, stream: stored.record.seqRef?.stream } };
}

function failedRowOf(document: DocumentSnapshot): FailedRow | undefined {
  const run = runOf(document)?.record;
  return run?.failure && { consumer: run.consumer, key: run.key, stream: run.stream, attempts: run.attempts, failure: run.failure };
}
