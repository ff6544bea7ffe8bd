import type { PubSub } from '@google-cloud/pubsub';
import type pg from 'pg';
import type { Outgoing, Toolkit } from '../../../src/entry/index.ts';
import { textOf } from '../../../src/shared/core/errors.ts';
import { system, withTimeout } from '../../../src/shared/core/time.ts';
import { hangMs } from '../../support/until.ts';
import { holds } from '../timing.ts';
import type { Journal } from './journal.ts';
import { type Body, type Cell, idleTimeoutOf } from './plan.ts';
import type { Step } from './stepped.ts';

export type Sql = {
  query(text: string, values?: unknown[]): Promise<{ readonly rows: readonly unknown[] }>;
};

export type ApplicationParts = {
  readonly cell: Cell;
  readonly worker: string;
  readonly ptk: Toolkit<pg.PoolClient>;
  readonly pool: pg.Pool;
  readonly journal: Journal;
  readonly step: Step;
  /** Clients without steps, which no fault stops. */
  readonly outside: { readonly pool: pg.Pool; readonly pubsub: PubSub; readonly host: string };
};

/**
 * The application's own limit for a COMMIT. It tries again afterwards, so a slow machine changes no
 * outcome.
 */
const commitTimeoutMs = 5_000;
/**
 * A control that loses a message waits this long for it. The message is at most two polls away by
 * then.
 */
const controlWaitMs = 12_000;

export type Application = ReturnType<typeof createApplication>;

/**
 * What the scripts and handlers of all situations are made of. A script can be run again by the
 * next worker, and goes on where it was.
 */
export function createApplication(parts: ApplicationParts) {
  const { cell, worker, ptk, pool, journal, step, outside } = parts;
  let calls = 0;

  /** An error counts as "not yet". @throws Error after a hang */
  async function until(
    what: string,
    isSo: () => boolean | Promise<boolean>,
    limitMs = 4 * hangMs,
  ): Promise<void> {
    let reason = '';
    const check = async () => {
      try {
        return await isSo();
      } catch (error) {
        reason = `; last error: ${textOf(error)}`;
        return false;
      }
    };
    if (!(await holds(limitMs, check, 200)))
      throw new Error(`timed out waiting until ${what}${reason}`);
  }

  /**
   * Tries until it succeeds, as the manual asks of a publisher. Once it has, no worker does it
   * again.
   */
  async function once(name: string, work: () => Promise<unknown>): Promise<void> {
    if (journal.isDone(name)) return;
    await until(`${name} succeeds`, () => work().then(() => true));
    await step(`${name} answered`);
    journal.write({ is: 'done', name });
  }

  /**
   * The application's own BEGIN … COMMIT. It records the order `name`, and does `work` unless an
   * earlier attempt has committed.
   */
  async function inTransaction(
    name: string,
    work: (client: pg.PoolClient) => Promise<unknown>,
    end = 'COMMIT',
  ): Promise<boolean> {
    const client = await pool.connect();
    const ignore = () => {};
    client.on('error', ignore);
    try {
      await client.query(
        `BEGIN; SET LOCAL idle_in_transaction_session_timeout = ${idleTimeoutOf(cell)}`,
      );
      const { rowCount } = await client.query(
        'INSERT INTO orders VALUES ($1, $2) ON CONFLICT DO NOTHING',
        [cell.id, name],
      );
      if (rowCount === 1) await work(client);
      await withTimeout(system.clock, commitTimeoutMs, end, client.query(end));
      client.off('error', ignore).release();
      return rowCount === 1;
    } catch (error) {
      client.release(true);
      throw error;
    }
  }

  const message = (body: Body): Outgoing => ({
    key: body.key,
    json: body,
    ...(body.stream !== undefined &&
      cell.without !== 'the stream' && { stream: `${cell.id}/${body.stream}` }),
  });

  const publishWithin = (transaction: pg.PoolClient, bodies: readonly Body[]) =>
    ptk.publish(cell.id, bodies.map(message), { transaction });

  const commit = (name: string, bodies: readonly Body[], end = 'COMMIT') =>
    once(name, async () => {
      const outsideOfIt = () => ptk.publish(cell.id, bodies.map(message));
      if (cell.without === 'the publish in the transaction')
        return inTransaction(name, outsideOfIt, end);
      if (cell.without === 'the publish before the commit')
        return (
          (await inTransaction(name, async () => {}, end)) && end === 'COMMIT' && outsideOfIt()
        );
      if (cell.without !== 'the same key after a lost answer')
        return inTransaction(
          name,
          async (client) => {
            for (const body of bodies) await publishWithin(client, [body]);
          },
          end,
        );
      const attempt = ++calls;
      const renamed = bodies.map((body) => ({ ...message(body), key: `${body.key}/${attempt}` }));
      return inTransaction(
        `${name}/${attempt}`,
        (transaction) => ptk.publish(cell.id, renamed, { transaction }),
        end,
      );
    });

  const missing = async (keys: readonly string[]) => {
    const made = new Set((await journal.effects(outside.pool)).map(({ key }) => key));
    return keys.filter((key) => !made.has(key));
  };

  return {
    ...parts,
    until,
    once,
    inTransaction,
    message,
    publishWithin,
    /** Publishes in the application's own transaction, one call for each message. */
    commit,
    publish: (name: string, bodies: readonly Body[]) =>
      once(name, () => ptk.publish(cell.id, bodies.map(message))),
    /** Publishes as another service would, with the sequence numbers given. */
    deliver: (name: string, bodies: readonly Body[]) =>
      once(name, async () => {
        for (const body of bodies) {
          const { stream } = message(body);
          const attributes = {
            'ptk-key': body.key,
            ...(stream && { 'ptk-stream': stream, 'ptk-seq': String(body.n), 'ptk-epoch': '1' }),
          };
          await outside.pubsub.topic(cell.id).publishMessage({ json: body, attributes });
        }
      }),
    promise: (...bodies: readonly Body[]) =>
      journal.write(...bodies.map((body) => ({ is: 'promise', ...body }) as const)),
    /** Waits until these messages have had their effect, but for `butFor` of them. */
    handled: (keys: readonly string[], butFor = 0) =>
      until(
        'the messages are handled',
        async () => (await missing(keys)).length <= butFor,
        cell.without.includes('commit') ? controlWaitMs : undefined,
      ),
    acked: () =>
      until('every delivery is acked', async () => {
        const body = JSON.stringify({
          project: ptk.projectId,
          subscriptions: [outside.pubsub.subscription(cell.id).name],
        });
        const answer = await fetch(`http://${outside.host}/unfinished`, { method: 'POST', body });
        return ((await answer.json()) as { unfinished: unknown[] }).unfinished.length === 0;
      }),

    /**
     * The effect of one call of a handler: rows in its transaction, or without one entries in the
     * journal.
     */
    async effect(
      bodies: readonly Body[],
      { signal, transaction }: { readonly signal: AbortSignal; readonly transaction?: Sql },
    ) {
      await step('handler begun');
      const keys = bodies.map(({ key }) => key);
      if (transaction) {
        const sql: Sql = cell.without === 'the effect in the transaction' ? pool : transaction;
        await sql.query(
          'INSERT INTO effects (cell, worker, key) SELECT $1, $2, unnest($3::text[])',
          [cell.id, worker, keys],
        );
        return;
      }
      const call = `${worker}/${++calls}`;
      signal.addEventListener('abort', () => journal.write({ is: 'aborted', call }));
      journal.write(
        ...keys.map((key) => ({ is: 'effect', key, worker, call, atMs: Date.now() }) as const),
      );
      await step('effect made');
    },
  };
}
