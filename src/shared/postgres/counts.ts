import { documentId, encodeName } from '../core/message.ts';
import { isReadable } from '../core/records.ts';
import {
  type DuplicatesHour,
  duplicatesKeepMs,
  hourNameOf,
  type KeepDuplicates,
} from '../dedup/duplicates.ts';
import { type LatenessStore, latenessKeepMs, readHistogram } from '../delay/status.ts';
import type { Server } from './server.ts';
import { always, instant, sql } from './sql.ts';
import { newVersion, type Table } from './table.ts';
import type { HourlyCounts, Tables } from './tables.ts';

/** Only one process writes a row, so replacing it never loses newer counts. */
const keeping =
  ({ run }: Server, table: Table<HourlyCounts>, keepMs: number) =>
  async ({ counter, hourAtMs, counts }: DuplicatesHour): Promise<void> => {
    const id = documentId(encodeName(counter, 'the counter'), hourNameOf(hourAtMs));
    await run(
      table.insert(
        [{ id, record: { v: 1, hourAtMs, counts }, keepMs }],
        newVersion(),
        'replace',
        always,
      ),
    );
  };

/** Duplicate counts in the table `duplicates`, one row per process and hour. */
export const postgresDuplicates = (server: Server, { duplicates }: Tables): KeepDuplicates =>
  keeping(server, duplicates, duplicatesKeepMs);

/** The lateness of released messages in the table `lateness`, one row per process and hour. */
export const postgresLatenessStore = (server: Server, { lateness }: Tables): LatenessStore => ({
  put: keeping(server, lateness, latenessKeepMs),
  since: async (fromMs) =>
    (await lateness.select(sql`t.hour_at >= ${instant(fromMs)}`)).flatMap(({ record }) =>
      isReadable(record) ? [readHistogram(record.counts)] : [],
    ),
});
