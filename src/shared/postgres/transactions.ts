import type { BatchTransactions, BatchWrites } from '../batch/store.ts';
import { jittered, pause } from '../core/time.ts';
import type { InboxStore } from '../dedup/inbox.ts';
import type { FifoTransactions, Step } from '../fifo/store.ts';
import type { Store } from '../store/store.ts';
import { type Attempt, attempt } from './attempt.ts';
import { type CursorMove, lost, type Marker, moveAfterCommit, writeCursors, writeRecords } from './commit-writes.ts';
import { isContention, isOutage, sqlState, storeError } from './decide.ts';
import type { Owner, Queryable } from './driver.ts';
import { checkedRecord, postgresRecordStore } from './records.ts';
import { lockTimeoutMs, type Server } from './server.ts';
import { sql } from './sql.ts';
import { hasId, storedOf } from './table.ts';
import type { Tables } from './tables.ts';

/** Thrown to roll a transaction back. */
const nothing = new Error('rolled back: nothing to commit');

const transactionTries = 30;
const longestPauseMs = 500;
/** How long a handler waits for a lock while its transaction holds the locks of earlier messages. */
const laterStepLockTimeoutMs = 20;

/** Runs one attempt of a handler's transaction, whose work returns the cursors that are left to move. */
async function transact<Client extends Queryable>(
  server: Server<Client>,
  tables: Tables,
  work: (attempt: Attempt<Client>) => Promise<readonly CursorMove[]>,
  owner: Owner = 'handler',
): Promise<'committed' | 'nothing' | 'contended'> {
  const outcome = await attempt(server, owner, work);
  if ('result' in outcome) return moveAfterCommit(server, tables, outcome.result).then(() => 'committed');
  if (outcome.error === lost || isContention(outcome.state)) return 'contended';
  if (outcome.error === nothing) return 'nothing';
  throw outcome.error;
}

/** `Store.transaction`: it runs `work` again after a serialization failure or a deadlock. */
export const postgresTransaction =
  <Client extends Queryable>(server: Server<Client>): Store<Client>['transaction'] =>
  async (work, how) => {
    const isUsers = how?.isUsers ?? false;
    const once = async ({ script, withLoan }: Attempt<Client>) => {
      if (!isUsers) await script(`SET LOCAL lock_timeout = ${lockTimeoutMs}`);
      return withLoan(work);
    };
    for (let tries = 1; ; tries++) {
      const outcome = await attempt(server, isUsers ? 'user' : 'toolkit', once, true);
      if ('result' in outcome) return outcome.result;
      const { error, state } = outcome;
      if (!isContention(state) && (isUsers || state !== sqlState.lockNotAvailable)) throw error;
      if (tries === transactionTries) throw isUsers ? error : storeError(error);
      await pause(server.system.clock, jittered(server.system, Math.min(5 * 2 ** tries, longestPauseMs)));
    }
  };

/** The inbox: a dedup record and the user's rows in one transaction. */
export function postgresInbox<Client extends Queryable>(server: Server<Client>, tables: Tables): InboxStore<Client> {
  const { dedup } = tables;
  return {
    get: postgresRecordStore(server, dedup).get,
    isBusy: () => server.driver.isBusy?.() ?? false,
    async transact(key, work, keepMs, isOwn) {
      const once = async ({ run, withLoan }: Attempt<Client>) => {
        // The lock only saves a second copy its run; `writeRecords` decides.
        const lock = sql`pg_try_advisory_xact_lock(hashtextextended(${JSON.stringify([server.settings.schema, key])}, 0))::text`;
        const [row] = await run(sql`SELECT l.is_locked, ${dedup.fields()}
          FROM (SELECT ${lock} AS is_locked) l LEFT JOIN ${dedup.name} t ON ${hasId([key])}`);
        if (row?.is_locked !== 'true') throw lost;
        const marker = checkedRecord(dedup, key, storedOf(dedup.found(row)));
        const record = await withLoan((transaction) => work(marker, transaction));
        if (!record) throw nothing;
        await writeRecords(tables, run, [{ documentId: key, record, keepMs }], new Map([[key, marker]]));
        return [];
      };
      return transact(server, tables, once, isOwn ? 'toolkit' : 'handler');
    },
  };
}

/** One transaction for the handler of a batch, with the dedup records of its messages and the cursors of their streams. */
export function postgresBatchTransactions<Client extends Queryable>(server: Server<Client>, tables: Tables): BatchTransactions<Client> {
  return {
    isBusy: () => server.driver.isBusy?.() ?? false,
    async transact(ids, work) {
      const once = async ({ run, withLoan }: Attempt<Client>) => {
        const markers = await tables.dedup.read(ids, run);
        const writes = await withLoan((transaction) => work(markers, transaction));
        if (!writes) throw nothing;
        await writeRecords(tables, run, writes.records, new Map(ids.map((id, index) => [id, markers[index]])));
        return writeCursors(server, tables, run, writes.cursors);
      };
      return transact(server, tables, once);
    },
  };
}

/**
 * One transaction for the handlers of consecutive messages, each in a savepoint. Together they take row locks in an order that no handler has chosen,
 * which could deadlock. So only the first handler waits for a lock: a later one that finds a row locked ends the group, and begins the next one.
 */
export function postgresFifoTransactions<Client extends Queryable>(server: Server<Client>, tables: Tables): FifoTransactions<Client> {
  return {
    async transact(key, work) {
      const once = async ({ run, script, lend, forgetFailure, failure }: Attempt<Client>) => {
        const read = new Map<string, Marker>();
        const marks = new Map<string, BatchWrites['records'][number]>();
        let keptCount = 0;
        let isFirstLost = false;

        const begin = (): Step<Client> => {
          const { transaction, finish, end } = lend();
          const own: BatchWrites['records'][number][] = [];
          let missesMark = false;
          forgetFailure();
          const isLost = () => isContention(failure()) || isOutage(failure()) || (keptCount > 0 && failure() === sqlState.lockNotAvailable);
          return {
            transaction,
            async marker(id, following) {
              missesMark ||= marks.has(id);
              const ids = read.has(id) ? [] : [id, ...(following?.() ?? []).filter((other) => !read.has(other))];
              const markers = ids.length > 0 ? await tables.dedup.read(ids, run) : [];
              for (const [index, one] of ids.entries()) read.set(one, markers[index]);
              return read.get(id);
            },
            mark: (documentId, record, keepMs) => void own.push({ documentId, record, keepMs }),
            isStale: () => missesMark || isLost(),
            async keep() {
              await finish();
              await end();
              const impatience = keptCount === 0 ? `SET LOCAL lock_timeout = ${laterStepLockTimeoutMs}; ` : '';
              await script(`RELEASE ptk_step; ${impatience}SAVEPOINT ptk_step`);
              keptCount += 1;
              for (const mark of own) marks.set(mark.documentId, mark);
            },
            async discard() {
              await end();
              isFirstLost ||= keptCount === 0 && isLost();
              await script('ROLLBACK TO ptk_step');
            },
          };
        };

        await script('SAVEPOINT ptk_step');
        const write = await work({ begin });
        if (isFirstLost) throw lost;
        forgetFailure();
        if (keptCount > 0) await script('SET LOCAL lock_timeout TO DEFAULT');
        await writeRecords(tables, run, [...marks.values()], read);
        return writeCursors(server, tables, run, [{ ...write, key }]);
      };
      return (await transact(server, tables, once)) === 'committed' ? 'committed' : 'contended';
    },
  };
}
