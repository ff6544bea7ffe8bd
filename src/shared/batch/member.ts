import { type Context, type Handler, nack } from '../core/delivery.ts';
import type { Message } from '../core/message.ts';
import type { Result } from '../core/result.ts';

/** A message of a batch, as the per-message steps have left it, with its own context. */
export type Member = { readonly message: Message; readonly context: Context };

/** Calls the user's handler. */
export type Call<Transaction = never> = (members: readonly Member[], transaction?: Transaction) => Promise<unknown>;

const joinKey = Symbol('join a batch');

/** @returns the message's own result, once its batch is handled */
type Join = (member: Member) => Promise<unknown>;

/** The context for the per-message steps, which must pass it on, or a spread copy of it. */
export const joining = (context: Context, join: Join): Context => Object.assign({ ...context }, { [joinKey]: join });

/** The last per-message step, used in place of a single-message handler. */
export const joinBatch: Handler = async (message, context) => {
  const join: Join | undefined = Reflect.get(context, joinKey);
  if (!join) throw new Error('the message cannot join a batch: a step in front of the handler has replaced its context');
  return join({ message, context });
};

/** The result of a message that the handler has not seen. It counts no attempt. */
export const givenBack: Result = { status: 'fulfilled', value: nack('inProgress') };
