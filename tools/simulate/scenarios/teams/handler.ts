import type { TransactionHandler } from '../../../../src/connect/api.ts';
import type { Delivered, Outgoing } from '../../../../src/runtime/context/message.ts';
import type { Context } from '../../../../src/shared/core/delivery.ts';
import { attribute } from '../../../../src/shared/core/message.ts';
import { pause } from '../../../../src/shared/core/time.ts';
import type { DeadLetterRecord } from '../../../../src/shared/failures/dead-letters/store.ts';
import { effectsCollection } from '../../checks/exactly-once.ts';
import { handlerStops } from '../../engine/process-faults.ts';
import type { Run } from './outcome.ts';
import type { Item, Subscriber } from './plan.ts';
import type { Process } from './process.ts';
import type { World } from './run.ts';

type Given = Context & Partial<Pick<Parameters<TransactionHandler>[1], 'transaction' | 'send'>>;

/**
 * The user's handler of one subscription in one process. The handler takes time, may fail, and
 * publishes replies. Its process may be stopped just before or after its effect.
 */
export function handlerOf(
  world: World,
  { machine, toolkit, firestore }: Process,
  place: number,
  subscriber: Subscriber,
) {
  const { plan, seen, items, sinceMs, isTroubled, tell } = world;
  const { clock } = machine.system;
  const dice = world.diceOf(`handler of ${subscriber.name} in ${machine.name}`);
  const strikes = (what: string, chance: number) => isTroubled() && dice.strikes(what, chance);
  const mayStop = handlerStops(world, { machine, place }, dice);

  /** A handler is not told that it runs a retry, so this checks who holds the dead letter. */
  const retryOf = (key: string | undefined): number =>
    world
      .all<DeadLetterRecord>('ptk-dead-letters')
      .find(
        (one) =>
          one.key === key &&
          one.subscription === subscriber.name &&
          one.runId.startsWith(`${machine.name}-`),
      )?.retries ?? 0;

  const failIfFlawed = async (run: Run): Promise<void> => {
    const { flaw, topic } = items.get(run.id) ?? {};
    const failures = seen.runs.filter(
      (one) => one.id === run.id && one.subscriber === subscriber && one.end === 'failed',
    ).length;
    const isFlawed = flaw?.subscription === subscriber.name && failures < flaw.runs;
    if (!isFlawed && !strikes('handler fails', plan.handler.fails)) return;
    try {
      if (isFlawed && flaw.how === 'publishes')
        await toolkit.publish(
          topic === 'parcels' ? 'orders' : 'parcels',
          {
            text: 'refused',
            attributes: { tooLong: 'x'.repeat(2_000) },
          },
          { transaction: false },
        );
      throw new Error(`the handler of ${run.id} failed`);
    } finally {
      run.end = 'failed';
    }
  };

  const reply = async (
    { attributes }: Delivered,
    { transaction, send }: Given,
    replies: readonly Item[],
  ) => {
    const messages = replies.map(
      ({ id, stream, isStreamDerived, delayMs }): Outgoing => ({
        text: id,
        attributes,
        stream: isStreamDerived ? undefined : stream,
        delayMs,
      }),
    );
    if (send && subscriber.replies === 'send')
      return Promise.all(messages.map((message) => send({ ...message, topic: 'parcels' })));
    return toolkit.publish('parcels', messages, { transaction });
  };

  const handle = async (
    run: Run,
    index: number,
    message: Delivered,
    given: Given,
  ): Promise<void> => {
    await pause(
      clock,
      dice.below(strikes('slow handler', plan.handler.slow) ? plan.handler.slowMs : 500),
    );
    await failIfFlawed(run);
    const replies = (subscriber.replies && items.get(run.id)?.replies) || [];
    if (replies.length > 0)
      run.replyKeys.push(...(await reply(message, given, replies)).map(({ key }) => key));
    await mayStop('before its effect');
    given.signal.throwIfAborted();
    if (given.transaction)
      given.transaction.set(firestore.doc(`${effectsCollection}/${index}`), { index });
    else seen.effects.push({ ...run, atMs: sinceMs() });
    await mayStop('after its effect');
  };

  return async (message: Delivered, given: Given): Promise<void> => {
    const {
      [attribute.key]: key,
      [attribute.stream]: stream,
      [attribute.sequence]: seq = '0',
    } = message.attributes;
    const about = { subscriber, id: message.text(), stream, seq: Number(seq), retry: retryOf(key) };
    const run: Run = {
      ...about,
      machine,
      signal: given.signal,
      beganAtMs: sinceMs(),
      replyKeys: [],
    };
    const say = (what: string) =>
      tell(
        () =>
          `${machine.name}: ${subscriber.name} ${what} ${run.id}${stream ? `, number ${seq} of ${stream}` : ''}`,
      );
    say(run.retry > 0 ? 'retries' : 'begins');
    try {
      await handle(run, seen.runs.push(run) - 1, message, given);
      run.end = 'returned';
      say('has handled');
    } catch (error) {
      run.end ??= 'interrupted';
      say('fails on');
      throw error;
    }
  };
}
