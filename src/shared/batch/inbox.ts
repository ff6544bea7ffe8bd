import type { DeliveryContext } from '../core/delivery.ts';
import {
  ack,
  type Context,
  type Handler,
  nack,
  neverThrowing,
  telemetry,
  type Verdict,
  type VerdictHandler,
  verdictOf,
  verdictOfError,
  waitOf,
} from '../core/delivery.ts';
import { isTombstone, type Message } from '../core/message.ts';
import { readOptions } from '../core/options.ts';
import { type Result, replayed, resultOf } from '../core/result.ts';
import { jittered, pause } from '../core/time.ts';
import { claimedBy, createJoining, validWorkOf } from '../dedup/dedup.ts';
import { contentionPauseMs, contentionTries, createInbox, type InboxContext, senderKeysOf } from '../dedup/inbox.ts';
import { dedupOptions } from '../dedup/options.ts';
import type { Delivery } from '../dedup/outcomes.ts';
import { createClaims, type KeyedWork } from '../dedup/run.ts';
import { type FifoHandler, fifoWith } from '../fifo/fifo.ts';
import { createInboxCommits, type InboxFifoParts } from '../fifo/inbox-fifo.ts';
import type { FifoLayer } from '../fifo/options.ts';
import type { Group, GroupEnd } from '../fifo/run.ts';
import type { Item } from '../fifo/waiting.ts';
import type { Collector } from './collector.ts';
import type { InboxEntry } from './commits.ts';
import { isSuspect } from './decide.ts';
import { createLineRun, fillLine, isPlaceholder } from './line.ts';
import { type Call, givenBack, joining, type Member } from './member.ts';
import { createProgress } from './progress.ts';

type Single<Transaction> = Handler<InboxContext<Transaction>>;

/** Where a message belongs, and how it is handled in a transaction of its own. */
type Route<Transaction> = Pick<InboxEntry, 'line' | 'item' | 'isAlone'> & { alone(handle: Single<Transaction>): Promise<Verdict> };

/**
 * `createInboxFifo` for a handler of batches. The per-message steps run before the transaction opens, so a step that waits holds no locks, and a split
 * does not repeat them. They cannot change a result that comes from the handler.
 * @returns takes the per-message steps, which end in `joinBatch`
 */
export function createBatchInboxFifo<Transaction>(
  parts: InboxFifoParts<Transaction> & { readonly shadow?: boolean | undefined },
  collector: Collector<InboxEntry>,
  call: Call<Transaction>,
): (steps: Handler) => FifoHandler {
  const { consumer, system, log } = parts;
  const { maxResultBytes, maxRunMs, ...options } = readOptions(dedupOptions, parts.dedup);
  const claimOf = createClaims(parts, options);
  const inbox = createInbox({ ...parts, store: parts.inbox, options: parts.dedup ?? {} });
  const commitWith = createInboxCommits(parts);
  const senders = senderKeysOf(parts, parts.inbox, parts.dedup);
  const deliveryOf = async (message: Message, context: Context, work: KeyedWork): Promise<Delivery> => ({
    message,
    context,
    ...claimOf(await senders.resolve(message, work), context.round),
  });

  /** `undefined` if the message has no key, or the store could not resolve it. */
  const keyedDeliveryOf = async (message: Message, context: Context): Promise<Delivery | undefined> => {
    const work = validWorkOf(message, parts);
    return work && deliveryOf(message, context, work).catch(() => undefined);
  };

  /** @returns the entry's verdict, and a variant for the steps that rethrows the handler's error */
  const enter = ({ alone, ...route }: Route<Transaction>, joined: InboxEntry['joined'], known?: Result) => {
    const verdict = Promise.withResolvers<Verdict>();
    let last: Result | undefined;
    const handle: Single<Transaction> = async (_, context) => {
      const member = joined && { message: joined.member.message, context };
      last = entry.result ?? (member ? await resultOf(() => call([member], context.transaction)) : givenBack);
      return replayed(last);
    };
    /**
     * A shared transaction claims no keys, so a duplicate may hold the key when the handler's retry delay is recorded. The duplicate may
     * release it without running, so the write is retried. If the key stays busy, the delay is stored only with this message.
     */
    const verdictAlone = async (): Promise<Verdict> => {
      for (let tries = 1; ; tries++) {
        const given = await alone(handle);
        const { result } = entry;
        if (route.line || last || !result || given.reason !== 'inProgress') return given;
        const asked = result.status === 'fulfilled' ? verdictOf(result.value) : verdictOfError(result.reason);
        if (!waitOf(asked)) return given;
        if (tries === contentionTries) return asked;
        await pause(system.clock, jittered(system, contentionPauseMs));
      }
    };
    const entry: InboxEntry = {
      ...route,
      joined,
      isAlone: route.isAlone || !joined,
      result: known,
      isEnded: false,
      handleAlone: async () => entry.end(await verdictAlone()),
      end(given) {
        entry.isEnded = true;
        verdict.resolve(given);
      },
    };
    if (route.line?.isStopped) entry.end(nack('inProgress'));
    else if (joined || route.line) collector.add(entry);
    else void entry.handleAlone();
    return {
      verdict: verdict.promise,
      forSteps: () => verdict.promise.then((given) => (last?.status === 'rejected' ? replayed(last) : given)),
    };
  };

  /** Runs the steps. @param onEntered called once the message is in the collector */
  const deliver = async (steps: Handler, delivery: Delivery, route: Route<Transaction>, onEntered = () => {}): Promise<Verdict> => {
    let verdict: Promise<Verdict> | undefined;
    const join = (member: Member) => {
      const entered = enter(route, { member, delivery });
      ({ verdict } = entered);
      onEntered();
      return entered.forSteps();
    };
    const { message, context, claim } = delivery;
    const result = await resultOf(async () => steps(message, joining({ ...context, idempotencyKey: claim.key }, join)));
    verdict ??= enter(route, undefined, result).verdict;
    onEntered();
    return verdict;
  };

  const commit = async (layer: FifoLayer, steps: Handler, group: Group): Promise<GroupEnd> => {
    const verdicts: Promise<Verdict>[] = [];
    const first = Promise.withResolvers<void>();
    const progress = createProgress(layer, group, () => {
      line.isStopped = true;
      for (const entry of collector.withdraw(line)) entry.end(nack('inProgress'));
    });
    const alone = async (handle: Single<Transaction>) => (await progress.commitOne(commitWith(layer, handle))) ?? nack('inProgress');

    const run = async (item: Item, delivery: Delivery | undefined, onEntered: () => void): Promise<Verdict> => {
      const route = { line, item, alone, isAlone: group.size === 1 };
      if (line.isStopped) return nack('inProgress');
      if (delivery) return deliver(steps, delivery, route, onEntered);
      // It is not for the handler. The transaction of a single message passes a placeholder, and reports a missing key.
      const { verdict } = enter(route, undefined, givenBack);
      onEntered();
      return verdict;
    };
    const start = (item: Item, earlier: Promise<unknown>) => {
      const entered = Promise.withResolvers<void>();
      const context = group.begin(item);
      const delivery = isPlaceholder(group, item) ? undefined : keyedDeliveryOf(item.message, context);
      verdicts.push(earlier.then(async () => run(item, await delivery, entered.resolve)).finally(entered.resolve));
      first.resolve();
      return entered.promise;
    };
    const close = fillLine({ layer, group, keyOf: parts.keyOf, start, onComplete: () => collector.hurry(line) });
    const line = { close, isStopped: false, progress };

    await first.promise;
    await verdicts[0];
    await close();
    await Promise.all(verdicts);
    return progress.end();
  };

  return (steps) => {
    const deliverOne = (delivery: Delivery) => {
      const { message, context } = delivery;
      const alone = (handle: Single<Transaction>) => inbox(handle)(message, context);
      return deliver(steps, delivery, { line: undefined, item: undefined, isAlone: isSuspect(message, context), alone });
    };
    const outcomeParts = { consumer, telemetry: telemetry(parts), maxResultBytes };
    const once = parts.shadow ? deliverOne : createJoining(outcomeParts, system, maxRunMs, deliverOne);
    const withoutStream: VerdictHandler = neverThrowing(log, async (message, context) =>
      isTombstone(message)
        ? ack('tombstone')
        : once(await deliveryOf(message, context, claimedBy(message, parts, (context as DeliveryContext).original))),
    );
    return fifoWith(parts)((layer) => createLineRun(layer, collector.size, (group) => commit(layer, steps, group)), withoutStream, {
      rules: parts,
      store: parts.inbox,
    });
  };
}
