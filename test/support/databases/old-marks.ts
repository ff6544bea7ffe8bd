/** Writers of the marks that releases up to 0.7.0 stored for each task that was still to be created. */

import type { Firestore } from '@google-cloud/firestore';

export const marksInFirestore =
  (db: Firestore, prefix = '') =>
  (id: string, entry: string, dueAtMs: number) =>
    db
      .doc(`${prefix}ptk-untasked/${id}`)
      .set({ v: 1, entry, dueAt: new Date(dueAtMs), attempts: 0 });

export const marksInPostgres =
  (db: { query(text: string, values: unknown[]): Promise<unknown> }, schema: string) =>
  (id: string, entryKey: string, dueAtMs: number) =>
    db.query(
      `insert into ${schema}.task_marks (id, version, created_at, written_at, record, entry, due_at)
      values ($1, gen_random_uuid(), now(), now(), $2, $3, $4)`,
      [id, JSON.stringify({ v: 1, entryKey, attempts: 0, dueAtMs }), entryKey, new Date(dueAtMs)],
    );
