import { Timestamp } from '@google-cloud/firestore';
import { onPostgres, type Project } from './database-under-test.ts';
import { schemaOf, testPool } from './postgres-schemas.ts';

type Fields = Record<string, unknown>;

/**
 * Direct access to one of the toolkit's collections or tables. On both databases, timestamps are
 * milliseconds, in fields such as `dueAtMs`.
 */
export type StoredRows = {
  records(): Promise<(Fields & { readonly id: string })[]>;
  count(): Promise<number>;
  /** Sets fields of every record, or of the record with this id. */
  update(fields: Fields, id?: string): Promise<void>;
  /** @returns a function that writes the current records again */
  snapshot(): Promise<() => Promise<unknown>>;
  /** Copies the collection's only record to each of these ids. */
  copyTo(ids: readonly string[]): Promise<void>;
  clear(): Promise<void>;
};

type Name =
  | 'cursors'
  | 'dead-letters'
  | 'dedup'
  | 'delays'
  | 'outbox'
  | 'parked'
  | 'payloads'
  | 'relays'
  | 'retries'
  | 'streams'
  | 'untasked';

/**
 * Gives direct access to one of the toolkit's collections or tables.
 * @param name the name of the Firestore collection, without the prefix `ptk-`
 */
export function storedIn(ptk: Project, name: Name): StoredRows {
  const rows = onPostgres ? inPostgres(ptk, name) : inFirestore(ptk, name);
  return { ...rows, count: async () => (await rows.records()).length };
}

function inFirestore({ firestore: db }: Project, name: Name): Omit<StoredRows, 'count'> {
  const collection = db.collection(`ptk-${name}`);
  const documents = async () => (await collection.get()).docs;
  const read = ([field, value]: [string, unknown]) =>
    value instanceof Timestamp ? [`${field}Ms`, value.toMillis()] : [field, value];
  const written = ([field, value]: [string, unknown]) =>
    field.endsWith('AtMs')
      ? [field.slice(0, -2), Timestamp.fromMillis(Number(value))]
      : [field, value];
  return {
    records: async () =>
      (await documents()).map((one) => ({
        ...Object.fromEntries(Object.entries(one.data()).map(read)),
        id: one.id,
      })),
    async update(fields, id) {
      for (const { ref } of await documents())
        if (ref.id === (id ?? ref.id))
          await ref.update(Object.fromEntries(Object.entries(fields).map(written)));
    },
    async snapshot() {
      const saved = await documents();
      return () => Promise.all(saved.map((one) => one.ref.set(one.data())));
    },
    async copyTo(ids) {
      const [original] = await documents();
      const batch = db.batch();
      for (const id of ids) batch.set(collection.doc(id), original?.data() ?? {});
      await batch.commit();
    },
    clear: () => db.recursiveDelete(collection),
  };
}

function inPostgres({ projectId }: Project, name: Name): Omit<StoredRows, 'count'> {
  const table = `${schemaOf(projectId)}.${name === 'untasked' ? 'task_marks' : name.replace('-', '_')}`;
  const query = async (text: string, ...values: unknown[]) =>
    (await testPool().query(text, values)).rows;
  return {
    // Skips rows whose `record` is null, because they serve only as locks.
    records: async () =>
      (
        await query(
          `select id, record, expires_at from ${table} where record is not null order by id`,
        )
      ).map(({ id, record, expires_at: expiry }) => ({
        ...JSON.parse(record),
        id,
        expireAtMs: expiry?.getTime(),
      })),
    async snapshot() {
      const saved = await query(`select id, to_jsonb(t) as row from ${table} t`);
      return async () => {
        for (const { id, row } of saved) {
          await query(`delete from ${table} where id = $1`, id);
          await query(
            `insert into ${table} select * from jsonb_populate_record(null::${table}, $1)`,
            row,
          );
        }
      };
    },
    async update(fields, id) {
      const selected = 'where id = coalesce($2, id)';
      await query(
        `update ${table} set record = (record::jsonb || $1)::text, version = gen_random_uuid() ${selected}`,
        fields,
        id,
      );
      if ('nextAttemptAtMs' in fields)
        await query(
          `update ${table} set due_at = $1 ${selected}`,
          new Date(Number(fields.nextAttemptAtMs)),
          id,
        );
    },
    async copyTo(ids) {
      const copy = `jsonb_populate_record(original, jsonb_build_object('id', copy_id))`;
      await query(
        `insert into ${table} select copy.* from ${table} original, unnest($1::text[]) copy_id, ${copy} copy`,
        ids,
      );
    },
    clear: async () => void (await query(`delete from ${table}`)),
  };
}
