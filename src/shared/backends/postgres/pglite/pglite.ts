import { logFailure } from '../../../core/log-failure.ts';
import { callsIn } from '../../../outbox/transaction-calls.ts';
import type { DatabaseParts, OpenedStore } from '../../store/database.ts';
import {
  type Command,
  type Driver,
  handlerSlotsOf,
  type Queryable,
  type Row,
  type Session,
} from '../connection/driver.ts';
import { textType } from '../connection/rows.ts';
import { postgresStoreError } from '../decide.ts';
import type { PostgresSettings } from '../options.ts';
import { postgresStore } from '../store.ts';
import { watchScript } from './journal.ts';
import type { PGliteConnection } from './protocol.ts';
import { type OwnSession, sessionsOf } from './sessions.ts';

/** The part of a PGlite transaction that the toolkit uses. */
export type PGliteTransaction = Queryable & { exec(text: string): Promise<unknown> };

/** The part of an `@electric-sql/pglite` instance that the toolkit uses. */
export type PGliteInstance<Transaction> = PGliteConnection & {
  exec(text: string): Promise<unknown>;
  transaction<T>(work: (transaction: Transaction) => Promise<T>): Promise<T>;
  onNotification(listener: (channel: string, payload: string) => void): () => void;
};

type Statements<Client> = Pick<Session<Client>, 'client' | 'query' | 'script'>;

/** Overrides a parser that the user has given to the instance. */
const unparsed = { parsers: { [textType]: String } };

async function runEach({ query, script }: Statements<unknown>, commands: readonly Command[]) {
  const rows: (readonly Row[])[] = [];
  for (const command of commands)
    rows.push(
      await (typeof command === 'string' ? script(command).then(() => []) : query(command)),
    );
  return rows;
}

/**
 * The driver for PGlite. The user's transactions run one at a time; the toolkit's own statements do
 * not wait for them.
 */
export function pgliteDriver<Client extends PGliteTransaction>(
  db: PGliteInstance<Client>,
  settings: PostgresSettings,
  { log }: DatabaseParts,
): Driver<Client> {
  const sessions = sessionsOf(db);
  let listening: { readonly started: Promise<void>; stop(): void } | undefined;

  const usersTransaction = async <T>(
    work: (session: Statements<Client>) => Promise<T>,
    isolation = settings.isolation,
  ): Promise<T> => {
    let hasBegun = false;
    const inside = async (client: Client) => {
      hasBegun = true;
      if (isolation) await client.exec(`SET TRANSACTION ISOLATION LEVEL ${isolation}`);
      const result = await work({
        client,
        script: async (text) => void (await client.exec(text)),
        query: ({ text, values }) =>
          sessions
            .restore()
            .then(async () => (await Object(client).query(text, values, unparsed)).rows),
      });
      // Fails with 25P02 if a statement has aborted the transaction.
      await client.exec('SELECT 1');
      return result;
    };
    return db
      .transaction(inside)
      .catch((error: unknown) => Promise.reject(hasBegun ? error : postgresStoreError(error)));
  };

  return {
    query: sessions.query,
    handlerSlots: handlerSlotsOf(db, 1),
    transaction(owner, work, { isolation, opening } = {}) {
      const opened = async (session: Statements<Client>) => {
        const closing: Command[] = [];
        const result = await work({
          ...session,
          opened: await runEach(session, (await opening?.('NULL')) ?? []),
          closing,
        });
        await runEach(session, closing);
        return result;
      };
      if (owner !== 'toolkit') return usersTransaction(opened, isolation);
      return sessions.transaction((own) => opened({ ...own, client: clientOf(own) as Client }));
    },
    listen(channel, onPayload) {
      const stop = db.onNotification((from, payload) => from === channel && onPayload(payload));
      const started = sessions
        .transaction(({ script }) => script(`LISTEN "${channel}"`))
        .then(() => onPayload(undefined))
        .catch(logFailure(log, 'warn', 'LISTEN has failed, so new work is found by polling'));
      listening = { started, stop };
    },
    async close() {
      listening?.stop();
      await listening?.started;
      if (!db.closed) await sessions.restore();
    },
  };
}

/** Only the toolkit's code gets the client of its own transactions. */
const clientOf = ({ query, script }: OwnSession): PGliteTransaction => ({
  query: async (text, values = []) => ({ rows: await query({ text, values }) }),
  exec: script,
});

/** The store on PGlite. */
export function pgliteStore<Client extends PGliteTransaction>(
  db: PGliteInstance<Client>,
  settings: PostgresSettings,
  parts: DatabaseParts,
): OpenedStore<Client> {
  const store = postgresStore(pgliteDriver(db, settings, parts), settings, parts);
  const { restore, transaction } = sessionsOf(db);
  const thenWatch = (setUp?: () => Promise<void>) => async () => {
    await setUp?.();
    await transaction(({ script }) => script(watchScript(settings.schema))).catch(
      (error: unknown) => Promise.reject(postgresStoreError(error)),
    );
  };
  return {
    ...store,
    migrate: thenWatch(store.migrate),
    checkSchema: thenWatch(store.checkSchema),
    streams: {
      ...store.streams,
      // Every call in a transaction passes through here, even if the driver has not begun it.
      callsIn(client) {
        const calls = callsIn(store.streams, client);
        return { ...calls, run: (call) => calls.run(() => restore().then(call)) };
      },
    },
  };
}
