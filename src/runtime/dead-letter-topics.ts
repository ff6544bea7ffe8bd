import { isPermissionDenied } from '../shared/core/denials.ts';
import { invalid, textOf } from '../shared/core/errors.ts';
import { fullTopicName, type Message } from '../shared/core/message.ts';
import { recordIdOfCopy } from '../shared/dead-letters/copies.ts';
import { listSubscriptions, peekAt } from '../shared/google/dead-letter-subscription.ts';
import { defaultSubscriptionOf, ofDeadLetterTopics, refusalOfImport, shortNameOf } from '../shared/redrive/decide.ts';
import type { SubscriptionSetup } from '../shared/redrive/subscription.ts';
import type { OpenRuntime } from './open.ts';
import { defaultDeadLetterTopic } from './resources.ts';

/** What services have registered: their dead-letter topics, and the consumer of each subscription by its short name. */
export async function registeredIn(runtime: OpenRuntime) {
  const { projectId, deadLetterTopic } = runtime.config;
  const topics = (deadLetterTopic === undefined ? [defaultDeadLetterTopic] : [deadLetterTopic]).map((name) =>
    fullTopicName(name, projectId),
  );
  return { topics, consumers: new Map<string, string>() };
}

/** The subscriptions from which dead letters can be imported. @throws the error of the Pub/Sub client */
export async function findDeadLetterSubscriptions(runtime: OpenRuntime): Promise<readonly SubscriptionSetup[]> {
  const [all, { topics, consumers }] = await Promise.all([runtime.pubsub().then(listSubscriptions), registeredIn(runtime)]);
  return ofDeadLetterTopics(all, topics).filter((one) => refusalOfImport(one, consumers.get(shortNameOf(one.name))) === undefined);
}

/** The subscription of a command without `--subscription`. @throws INVALID_SETTINGS unless there is one obvious choice */
export async function defaultDeadLetterSubscription(runtime: OpenRuntime): Promise<string> {
  const found = await findDeadLetterSubscriptions(runtime).catch((error: unknown) => {
    if (!isPermissionDenied(error)) throw error;
    throw invalid('this account may not list subscriptions: name the one of the dead letters with --subscription');
  });
  const chosen = defaultSubscriptionOf(found);
  if (chosen) return chosen.name;
  throw invalid(
    found.length === 0
      ? `project ${runtime.config.projectId} has no subscription of a known dead-letter topic: name one with --subscription. \`pubsub-toolkit dead-letters groups\` shows the dead letters in the database`
      : `several subscriptions hold dead letters: name one of ${found.map(({ name }) => shortNameOf(name)).join(', ')} with --subscription`,
  );
}

/** Whether a subscription holds dead letters that are not in the store. `subscription` is its short name. */
export type TopicCheck = { readonly subscription: string } & (
  | { readonly kind: 'waiting'; readonly atLeast: number }
  | { readonly kind: 'none' }
  | { readonly kind: 'not-checked'; readonly why: string }
);

/** The attributes of the first messages of a subscription, read without a delivery. Only an emulator in this process can do that. */
export type Peek = (subscription: string) => readonly Message['attributes'][];

const peekedAtOnce = 100;

/**
 * Looks for dead letters that exist only on a topic. It reads no document, and takes about a second: it pulls one batch and nacks it, but only where that
 * neither hides a letter nor uses up a delivery attempt. It never rejects; if the subscriptions cannot be listed, `subscription` is empty.
 */
export async function checkDeadLetterTopics(runtime: OpenRuntime, peek?: Peek): Promise<readonly TopicCheck[]> {
  const check = async ({ name, maxBackOffSeconds }: SubscriptionSetup): Promise<TopicCheck> => {
    const subscription = shortNameOf(name);
    const notChecked = (why: string) => ({ subscription, kind: 'not-checked', why }) as const;
    if (!peek && maxBackOffSeconds !== undefined) return notChecked('it has a retry policy, so a look would hide its letters');
    try {
      const isImmediate = runtime.config.emulators.pubsub !== undefined;
      const seen = peek?.(name) ?? (await peekAt(await runtime.pubsub(), name, peekedAtOnce, isImmediate));
      const atLeast = seen.filter((attributes) => recordIdOfCopy(attributes) === undefined).length;
      if (atLeast > 0) return { subscription, kind: 'waiting', atLeast };
      if (peek || seen.length < peekedAtOnce) return { subscription, kind: 'none' };
      return notChecked(`its first ${seen.length} letters are copies of stored ones, and others may wait behind them`);
    } catch (error) {
      return notChecked(isPermissionDenied(error) ? 'this account may not pull it (roles/pubsub.subscriber)' : textOf(error));
    }
  };
  try {
    return await Promise.all((await findDeadLetterSubscriptions(runtime)).map(check));
  } catch (error) {
    const why = isPermissionDenied(error) ? 'this account may not list subscriptions (roles/pubsub.viewer)' : textOf(error);
    return [{ subscription: '', kind: 'not-checked', why }];
  }
}
