import { memoized } from '../../core/lazy.ts';
import type { Position } from '../../outbox/decide.ts';
import type { Row } from './connection/driver.ts';
import { limits, shareStatements } from './connection/shared-statements.ts';
import { storedName } from './decide.ts';
import type { Server } from './server.ts';
import { always, list, raw, type Sql, sql } from './sql.ts';
import type { Tables } from './tables.ts';

/** A stream, and the position below which it has no pending entry, if that is known. */
type Asked = { readonly stream: string; readonly lowest: Position | undefined };

const lowestBigint = '-9223372036854775808';
/** The bytes of one of so many pages in a response. */
const shareOf = (pages: number) => Math.floor(limits.bytes / pages);

/** Reads the lowest pending entries of streams. Concurrent reads share a statement. */
export function sharePendingReads({ run, queue }: Server, { outbox }: Tables) {
  const page = (stream: Sql | string, from: Sql, limit: number) =>
    sql`FROM ${outbox.name} t WHERE t.state = 'pending' AND t.stream <> '' AND t.stream = ${stream}
      AND ${from} ORDER BY t.epoch, t.seq LIMIT ${limit}`;

  /** The pages as a relation `t`, with each page's index `at` and its size in `bytes`. */
  const pages = (asked: readonly Asked[], limit: number) => {
    const bound = (name: keyof Position) =>
      sql`${list(asked.map(({ lowest }) => String(lowest?.[name] ?? lowestBigint)))}::bigint[]`;
    return sql`unnest(${list(asked.map(({ stream }) => storedName(stream)))}, ${bound('epoch')}, ${bound('seq')})
      WITH ORDINALITY AS asked (stream, epoch, seq, place), LATERAL (
        SELECT t.*, asked.place - 1 AS at, row_number() OVER () AS line,
          sum(octet_length(t.record) + coalesce(octet_length(t.body), 0)) OVER () AS bytes
        FROM (SELECT t.* ${page(raw('asked.stream'), raw('(t.epoch, t.seq) >= (asked.epoch, asked.seq)'), limit)}) t) t`;
  };

  const read = memoized((limit: number) =>
    shareStatements<Asked, readonly Row[]>(queue, {
      sizeOf: () => ({ items: 1, bytes: 0 }),
      sendAlone({ stream, lowest }) {
        const from = lowest ? sql`(t.epoch, t.seq) >= (${lowest.epoch}, ${lowest.seq})` : always;
        return run(sql`SELECT ${outbox.fields()} ${page(storedName(stream), from, limit)}`);
      },
      // A page that exceeds its share of the response is read alone, so it delays no other stream.
      async sendTogether(asked) {
        const share = shareOf(asked.length);
        const rows = await run(sql`SELECT t.at::text, t.bytes::text, ${outbox.fieldsUpTo(share)}
          FROM ${pages(asked, limit)} WHERE t.bytes <= ${share} OR t.line = 1 ORDER BY t.epoch, t.seq`);
        const byPage = Object.groupBy(rows, ({ at }) => Number(at));
        return asked.map((_, at) =>
          Number(byPage[at]?.[0]?.bytes) > share ? 'alone' : { response: byPage[at] ?? [] },
        );
      },
    }),
  );

  const isSmall = memoized((limit: number) => {
    const areSmall = async (asked: readonly Asked[]) => {
      const rows = await run(sql`SELECT t.at::text FROM ${pages(asked, limit)}
        WHERE t.bytes > ${shareOf(limits.items)} AND t.line = 1`);
      return asked.map((_, index) => ({ response: !rows.some(({ at }) => Number(at) === index) }));
    };
    return shareStatements<Asked, boolean>(queue, {
      sizeOf: () => ({ items: 1, bytes: 0 }),
      sendAlone: async (one) => (await areSmall([one]))[0]?.response === true,
      sendTogether: areSmall,
    });
  });

  return { read, isSmall };
}
