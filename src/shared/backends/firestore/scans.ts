import { decodeName, documentId, encodeName } from '../../core/message.ts';
import type { Version } from '../../core/ports.ts';
import { afterIds, type Listed, type ListedRecords } from '../../fifo/retention/stream-records.ts';
import type { Parked } from '../../fifo/store.ts';
import type { StoredEntry } from '../store/rows.ts';
import type { PayloadScan, RecordScans } from '../store/scans.ts';
import { withoutOrders } from './due-order.ts';
import { unlessConflict, withStoreErrors } from './errors.ts';
import { parkedFields } from './fifo.ts';
import { listedRecords } from './listed-records.ts';
import type { FirestoreParts } from './parts.ts';
import { attributesOf, fieldsOf, storedAttributes } from './records.ts';
import { withAttributes } from './streams.ts';
import { unchangedSince } from './versions.ts';

const position = ['v', 'stream', 'epoch', 'seq'];
const inMessage = (...fields: string[]) => fields.map((field) => `message.${field}`);
const entryHead = [
  ...[...position, 'state', 'key', 'topic', 'messageId', 'dueAt', 'attributes'],
  ...inMessage('attributes', 'orderingKey'),
];
const parkedHead = [
  ...[...position, 'consumer', 'reason', 'parkedAt', 'dueAt'],
  ...inMessage('messageId', 'attributes', 'orderingKey', 'publishTimeMs', 'subscription'),
];
/** More than any version splits a message of 10 MB into. */
const mostChunks = 400;

const mapped = <R>(
  records: ListedRecords<R>,
  map: (listed: Listed<R>) => Listed<R>,
): ListedRecords<R> => ({
  ...records,
  list: async (...page) => (await records.list(...page)).map(map),
});

export function firestoreScans({ db, clock, collection }: FirestoreParts): RecordScans {
  const listed = <R>(name: string, fields?: readonly string[]) =>
    listedRecords<R>(collection(name), fields);
  const update = async (name: string, id: string, fields: object, version: Version) =>
    (await unlessConflict(() =>
      collection(name).doc(id).update(fields, unchangedSince(db, version)),
    )) !== undefined;

  const chunks = listed('ptk-payloads', []);
  const chunksOf = (id: string) => documentId(encodeName(id, 'the id of a payload'), '');
  const payloads: PayloadScan = {
    async list(limit, after) {
      const page = await chunks.list('', limit, after && `${chunksOf(after)}${afterIds}`);
      const byPayload = Map.groupBy(page, ({ id }) => decodeName(id.split('~')[0] ?? '') ?? '');
      return [...byPayload].flatMap(([id, [first]]) => (first ? { ...first, id } : []));
    },
    async firstLine(id) {
      const document = collection('ptk-payloads').doc(`${chunksOf(id)}0`);
      const bytes: unknown = (await withStoreErrors(() => document.get())).get('bytes');
      if (!(bytes instanceof Uint8Array)) return undefined;
      return Buffer.from(bytes.subarray(0, Math.max(bytes.indexOf(0x0a), 0))).toString();
    },
    async remove(id, version) {
      const all = await chunks.list(chunksOf(id), mostChunks);
      if (!all[0]) return version === undefined;
      if (version !== undefined && all[0].version !== version) return false;
      const batch = db.batch();
      for (const chunk of all) {
        const precondition = version === undefined ? {} : unchangedSince(db, chunk.version);
        batch.delete(collection('ptk-payloads').doc(chunk.id), precondition);
      }
      return (await unlessConflict(() => batch.commit())) !== undefined;
    },
  };

  return {
    outbox: {
      ...mapped(listed<StoredEntry>('ptk-outbox', entryHead), (one) => ({
        ...one,
        record: withAttributes(one.record, attributesOf),
      })),
      replace: (id, entry, version, keepMs) =>
        update(
          'ptk-outbox',
          id,
          {
            ...fieldsOf(withAttributes(entry, storedAttributes), clock, keepMs),
            // Null would mark it as a rejected entry that still has its body.
            ...(entry.state !== 'pending' && { nextAttemptAt: 'never' }),
          },
          version,
        ),
    },
    parked: {
      ...mapped(listed<Parked>('ptk-parked', parkedHead), (one) => {
        const { message } = one.record;
        const attributes = attributesOf(message?.attributes ?? {});
        return { ...one, record: { ...one.record, message: { ...message, attributes } } };
      }),
      replace: (id, parked, version) =>
        update('ptk-parked', id, parkedFields(parked, clock), version),
    },
    delays: listed('ptk-delays'),
    retries: mapped(listed('ptk-retries'), withoutOrders),
    deadLetters: mapped(listed('ptk-dead-letters'), withoutOrders),
    dedup: listed('ptk-dedup'),
    consumers: listed('ptk-consumers'),
    services: listed('ptk-services'),
    relays: listed('ptk-relays'),
    payloads,
  };
}
