import { type Delivered, deadLetter, type Outgoing, retry } from '../../../src/entry/index.ts';
import { pause } from '../../../src/shared/core/time.ts';
import { type Body, type Subscription, sentIdOf, sentTopic } from '../case.ts';
import type { Application } from './application.ts';
import { clock } from './time.ts';

type Context = {
  readonly signal: AbortSignal;
  readonly transaction?: unknown;
  send?(message: Outgoing & { readonly topic: string }): Promise<unknown>;
};

/** More attempts than the planned failures and the injected faults of a test run can use up. */
const attempts = 50;
let calls = 0;

/** Throws or returns the failure that the bodies ask for, if any. */
async function failAsPlanned(
  { journal, database, scenario }: Application,
  { name }: Subscription,
  bodies: readonly Body[],
  transaction: unknown,
) {
  const isRepaired = () => {
    const command = scenario.publishers.flat().find(({ kind }) => kind === 'retry dead letters');
    return journal.read('began').some(({ operation }) => operation === command?.id);
  };
  for (const { id, fate, failures } of bodies) {
    const pastFailures = () =>
      journal.read('failure').filter((past) => past.subscription === name && past.id === id);
    const failure = failures?.[pastFailures().length];
    if (failure) journal.write({ is: 'failure', subscription: name, id });
    if (failure === 'retry') return retry({ delayMs: 1_000 });
    if (failure === 'statement' && transaction) await database.runFailingStatement?.(transaction);
    if (failure || fate === 'skipped') throw new Error('a planned failure');
    if (fate === 'poison' || (fate === 'retried' && !isRepaired()))
      return deadLetter('poison', 'as planned');
  }
  return undefined;
}

function handlerOf(application: Application, subscription: Subscription) {
  const { journal, database, steps, hold, worker, mistake } = application;
  const { name } = subscription;

  return async (messages: readonly Delivered[], { signal, transaction, send }: Context) => {
    const call = `${worker}.${++calls}`;
    const bodies = messages.map((message) => message.json() as Body);
    const work = () => pause(clock, Math.max(...bodies.map(({ workMs = 0 }) => workMs)));
    const makeEffects = async () => {
      await steps.pass('before effect');
      // Only a handler without a transaction checks its abort signal. A transaction must be safe
      // without that check.
      if (!transaction) signal.throwIfAborted();
      const shared = {
        is: 'effect',
        subscription: name,
        worker,
        call,
        atMs: clock.nowMs(),
      } as const;
      journal.write(
        ...messages.map((message) => {
          const { id, stream } = message.json() as Body;
          return { ...shared, id, stream, key: message.key, sequence: message.sequence ?? null };
        }),
      );
      await steps.pass('after effect');
    };

    if (!transaction) {
      const aborted = { is: 'aborted', call, worker, beganAtMs: clock.nowMs() } as const;
      signal.addEventListener('abort', () => journal.write(aborted));
      await work();
      return (await failAsPlanned(application, subscription, bodies, undefined)) ?? makeEffects();
    }

    await makeEffects();
    if (mistake === 'an effect outside the transaction')
      await database.transaction((other) => database.mark(other, call));
    else await database.mark(transaction, call);
    const inUnit = await database.countInUnit?.(transaction, name, messages);
    if (inUnit) journal.write({ is: 'unit', call, messages: inUnit });
    // The body differs in each call. If a rolled-back call did send its message, the same key would
    // arrive with different content, and be reported as a conflict.
    for (const { id, stream } of subscription.sends ? bodies : [])
      await send?.({
        topic: sentTopic,
        json: { id: sentIdOf(subscription, id), call },
        ...(stream && { stream: `sent-${stream}` }),
      });
    await (subscription.serializable ? database.increment?.(transaction, name, work) : work());
    // Only a call that will succeed may be paused for a fault. A planned failure would hide what
    // the fault has done.
    if (inUnit && bodies.every(({ failures, fate }) => !failures && !fate))
      await hold.pass({ transaction, call });
    return failAsPlanned(application, subscription, bodies, transaction);
  };
}

export function subscribe(application: Application, subscription: Subscription) {
  const { ptk, mistake } = application;
  const { name, topic, transaction, commitEvery = 1 } = subscription;
  const handle = handlerOf(application, subscription);
  const options = {
    topic,
    fifo: {
      startAt: 1,
      ...(commitEvery > 1 && { commitEvery }),
    },
    ...(subscription.retry && { retry: { attempts, minMs: 1_000, maxMs: 2_000 } }),
    ...(subscription.attempts && { retry: { attempts: subscription.attempts, minMs: 0 } }),
    ...(subscription.serializable && { isolation: 'serializable' as const }),
  };
  if (!subscription.batch)
    return ptk.subscribe(
      name,
      (message, context) => {
        const handled = handle([message], context);
        return mistake === 'an effect after the ack' ? undefined : handled;
      },
      { ...options, transaction },
    );
  const batched = { ...options, batch: { size: 8, waitMs: 200 } };
  return transaction
    ? ptk.subscribe(
        name,
        (messages, { signal, transaction }) => handle(messages, { signal, transaction }),
        { ...batched, transaction },
      )
    : ptk.subscribe(name, handle, batched);
}
