import type { Firestore, Transaction } from '@google-cloud/firestore';
import type { Context } from '../../../../src/shared/core/delivery.ts';
import { attribute, type Message } from '../../../../src/shared/core/message.ts';
import { pause } from '../../../../src/shared/core/time.ts';
import type { Host } from '../../toolkit/ports.ts';
import { type Bill, bookOf, type Run } from './outcome.ts';
import type { World } from './run.ts';

export type Handle = (
  message: Pick<Message, 'attributes'>,
  context: Context & { readonly transaction?: Transaction },
) => Promise<void>;

/** A message that is never given up kills at most this many processes, so that the run can end. */
const mostDeaths = 15;

/**
 * The user's handler in one process. The handler may be slow, fail or hang, and its process may be
 * stopped just before or after its effect.
 */
export function billingOn(world: World, { machine, firestore: db }: Host, place: number): Handle {
  const { plan, seen, sinceMs, isTroubled, strike, tell } = world;
  const { clock } = machine.system;
  const dice = world.diceOf(`handler of ${machine.name}`);

  const mayStop = async (when: string) => {
    const { killed, frozen, failover } = plan.handler;
    if (!isTroubled()) return;
    if (dice.strikes(`killed ${when}`, killed / 2))
      strike({ kind: 'kill', place, forMs: dice.below(90_000) });
    else if (dice.strikes(`frozen ${when}`, frozen / 2))
      strike({ kind: 'freeze', place, forMs: dice.below(150_000) });
    else if (dice.strikes(`failover ${when}`, failover))
      void world.time
        .pause(dice.below(500))
        .then(() => strike({ kind: 'failover', place, forMs: 0 }));
    // A stopped process must not continue past this point.
    await pause(clock, 0);
  };

  /**
   * A message that hangs does so only in its first run. A message that kills processes does so
   * until it is given up, after which the handler counts as repaired.
   */
  const endsNever = (run: Run): boolean => {
    const isOfKey = ({ key }: { readonly key: string }) => key === run.key;
    const { poison } = plan.messages.find(isOfKey) ?? {};
    if (poison === 'hangs' && !seen.hung.some(isOfKey)) {
      tell(() => `${machine.name}: the handler of ${run.key} hangs`);
      seen.hung.push(run);
      return true;
    }
    if (poison !== 'kills' || seen.givenUp.some(isOfKey) || seen.deadly.length === mostDeaths)
      return false;
    tell(() => `${machine.name}: ${run.key} takes its process down`);
    seen.deadly.push(run);
    strike({ kind: 'kill', place, forMs: dice.below(10_000) });
    return true;
  };

  return async (message, { transaction, signal, fence, attempt }) => {
    const {
      [attribute.key]: key = '',
      [attribute.stream]: stream,
      [attribute.sequence]: seq = '0',
    } = message.attributes;
    const bill = {
      key,
      seq: Number(seq),
      round: 0,
      ...(stream !== undefined && { stream, round: world.cursorOf(stream)?.round ?? 0 }),
    };
    const run: Run = {
      ...bill,
      beganAtMs: sinceMs(),
      machine,
      attempt,
      fence: signal.aborted ? undefined : fence,
    };
    if (bill.round === 0 && seen.acked.includes(key)) seen.begunAgain.push(key);
    seen.runs.push(run);
    if (endsNever(run)) await new Promise(() => {});
    const takesMs = dice.below(
      isTroubled() && dice.strikes('slow handler', plan.handler.slow) ? plan.handler.slowMs : 2_000,
    );
    seen.busyUntilMs.push(sinceMs() + takesMs);
    await pause(clock, takesMs);
    if (isTroubled() && dice.strikes('handler fails', plan.handler.fails))
      throw new Error(`the handler of ${key} failed`);
    await mayStop('before its effect');
    if (signal.aborted) seen.stopped.push(run);
    signal.throwIfAborted();
    if (transaction)
      await writeWithin(transaction, db, machine.system.randomId(), bill, plan.setup.reads);
    else seen.effects.push({ ...run, atMs: sinceMs() });
    tell(() => `${machine.name}: bills ${key}${stream ? `, number ${seq} of ${stream}` : ''}`);
    await mayStop('after its effect');
    await pause(clock, dice.below(50));
  };
}

/**
 * Writes a bill for each run whose transaction commits. A handler that reads also keeps a book per
 * stream, with the sequence numbers in the order of handling. Such a read protects the transaction
 * by itself.
 */
async function writeWithin(
  transaction: Transaction,
  db: Firestore,
  runId: string,
  bill: Bill,
  reads: boolean,
): Promise<void> {
  const book = reads && bill.stream !== undefined ? db.doc(`books/${bookOf(bill)}`) : undefined;
  const numbers = book && ((await transaction.get(book)).get('numbers') ?? []);
  transaction.set(db.doc(`bills/${runId}`), bill);
  if (book) transaction.set(book, { numbers: [...numbers, bill.seq] });
}
