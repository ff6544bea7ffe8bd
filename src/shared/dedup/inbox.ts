import type { Context } from '../core/delivery.ts';
import { failOwnCall, invalid } from '../core/errors.ts';
import type { RecordStore, Stored } from '../core/ports.ts';
import type { WithBody } from '../core/publishing.ts';
import type { Sender } from '../execution/sends.ts';
import {
  derivedBy,
  type Outbox,
  type OutboxDraft,
  type Sent,
  sentInReplay,
} from '../outbox/outbox.ts';
import type { DedupRecord } from './decide.ts';
import { senderNameOf, sentKeyOf } from './senders.ts';
import type { Transacted } from './transactions.ts';

export type Work<Transaction> = (
  marker: Stored<DedupRecord> | undefined,
  transaction: Transaction,
) => Promise<DedupRecord | undefined>;
/** Commits a dedup record and the handler's writes in one transaction. */
export interface InboxStore<Transaction> {
  /**
   * Makes one transaction attempt: reads the dedup record, runs `work`, writes the record that it
   * returns, and commits. If `work` returns `undefined`, nothing is written.
   * @param isOwn true if `work` runs no user code, and so must not wait for one of the user's
   * connections
   * @param series the same object for each try of one transaction, which may then keep its priority
   * @returns `contended` if another transaction won or a read was aborted; nothing was written
   * @throws STORE_UNAVAILABLE, in which case the commit may have been applied; or the error from
   * `work` or one of its writes
   */
  transact(
    key: string,
    work: Work<Transaction>,
    keepMs: number,
    isOwn?: boolean,
    series?: object,
  ): Promise<Transacted>;
  get(key: string): Promise<Stored<DedupRecord> | undefined>;
  /**
   * Writes a record conditionally, as a record store does. Without it, such a write takes a
   * transaction.
   */
  readonly put?: RecordStore<DedupRecord>['put'];
  /**
   * Whether other handlers are using the store's connections. A transaction that waits for its turn
   * then does not time out.
   */
  isBusy?(): boolean;
}

export type InboxContext<Transaction> = Context & {
  /**
   * The open transaction, which the toolkit commits. On Firestore, do all reads before the first
   * write.
   */
  readonly transaction: Transaction;
  /**
   * Publishes a message if and only if this transaction commits. Its default key is derived from
   * the incoming key and the number of earlier `send` calls, so every attempt produces the same
   * keys.
   * @throws MALFORMED_MESSAGE, MESSAGE_TOO_LARGE; INVALID_SETTINGS if the inbox has no outbox
   */
  send(draft: WithBody<OutboxDraft>): Promise<Sent>;
};

type SenderParts<Transaction> = {
  readonly consumer: string;
  readonly outbox?: Outbox<Transaction>;
};

/**
 * Collects what a low-level handler sends, with keys derived from the incoming key (protocol 0.13,
 * I4).
 */
export const outboxSender =
  <Transaction>({ outbox, consumer }: SenderParts<Transaction>) =>
  (transaction: Transaction): Sender => {
    const outgoing = outbox?.within(transaction, consumer);
    return {
      async send(
        draft: WithBody<OutboxDraft>,
        { message, idempotencyKey, sentBefore, replayedFromMs },
      ) {
        if (!outgoing) throw invalid('a handler that sends needs an inbox with an outbox');
        const derived = {
          ...draft,
          key: sentKeyOf(idempotencyKey, sentBefore),
          [derivedBy]: senderNameOf(consumer, message),
        };
        const keyed = draft.key === undefined ? derived : draft;
        const sent =
          replayedFromMs === undefined ? keyed : { ...keyed, [sentInReplay]: replayedFromMs };
        return outgoing.send(sent).catch(failOwnCall);
      },
      write: async () => outgoing?.write(),
    };
  };
