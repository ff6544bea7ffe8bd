import { findGroup } from '../../operator/dead-letters/groups.ts';
import { knowsDeadLetterTopic } from '../../operator/dead-letters/topics.ts';
import { eraseMessages } from '../../operator/erase/erase.ts';
import { hasRecords } from '../../operator/erase/pass.ts';
import { removeConsumer } from '../../operator/erase/remove-consumer.ts';
import { removalPartsOf } from '../../operator/erase/run-erase.ts';
import { consumersNamed } from '../../operator/names/decide-consumers.ts';
import { knowsStream } from '../../operator/names/known-names.ts';
import { isDataInFirestore, type OpenRuntime } from '../../runtime/open.ts';
import { shortName } from '../../shared/core/names.ts';
import { selectionOf } from '../../shared/failures/dead-letters/filter.ts';
import type { DatabaseCall } from './decide-fallback.ts';
import type { Invocation } from './invocation.ts';
import { unknownNameOf, unknownOwner } from './unknown-name.ts';

const preview = { isPreview: true };

/** Whether a database has what a call would change. It only reads. */
export async function hasSubject(runtime: OpenRuntime, call: DatabaseCall): Promise<boolean> {
  const [operand = ''] = call.operands;
  const hasAny = (...collections: string[]) =>
    isDataInFirestore(runtime.config, runtime.config.settings, collections);
  switch (call.name) {
    case 'subscriptions':
      return isRegistered(runtime, operand);
    case 'erase': {
      const [[key], [stream = '']] = [call.flags.key, call.flags.stream];
      const target = key === undefined ? { stream } : { key };
      return hasRecords(await eraseMessages(await removalPartsOf(runtime), target, preview));
    }
    case 'consumer':
      return hasRecords(await removeConsumer(await removalPartsOf(runtime), operand, preview));
    case 'dead-letters':
      return call.verb === 'import'
        ? knowsDeadLetterTopic(runtime, call.flags.subscription)
        : hasDeadLetters(runtime, call);
    // An outbox is usually empty, so the traces of earlier messages count too.
    case 'relay':
      return hasAny('ptk-outbox', 'ptk-streams', 'ptk-delays');
    case 'redrive': {
      const { CONSUMER } = runtime.config.settings;
      return CONSUMER
        ? !(await unknownOwner(runtime, CONSUMER))
        : knowsDeadLetterTopic(runtime, call.flags.subscription);
    }
    case 'fifo':
      return hasStreams(runtime, call);
    case 'delay':
      return operand ? !(await unknownNameOf(runtime, call)) : hasAny('ptk-delays');
    default:
      return false;
  }
}

/** @param given the name of a subscription or a consumer */
async function isRegistered(runtime: OpenRuntime, given: string | undefined): Promise<boolean> {
  if (!given) return false;
  const { subscriptions } = await runtime.registry();
  return subscriptions.some(
    ({ name, consumer }) => name === shortName(given) || consumer === given,
  );
}

async function hasStreams(runtime: OpenRuntime, call: Invocation<'fifo'>): Promise<boolean> {
  const { bulkCommands, config } = runtime;
  const {
    verb,
    operands: [stream],
    flags: { cause, subscription },
  } = call;
  const owner = subscription ?? config.settings.CONSUMER;
  if (owner && stream) {
    const consumers = consumersNamed(owner, (await runtime.registry()).subscriptions);
    const known = await Promise.all(
      consumers.map((consumer) => knowsStream(runtime, { consumer, stream })),
    );
    return known.includes(true);
  }
  if (owner) return !(await unknownOwner(runtime, owner));
  if (stream) return !(await unknownNameOf(runtime, call));
  // Without a name, the streams of any other service would match, and a skip is final.
  if (verb === 'skip' && cause === undefined) return false;
  return (await bulkCommands.plan(verb === 'skip' ? verb : 'resume', { cause })).streams.length > 0;
}

async function hasDeadLetters(
  runtime: OpenRuntime,
  { verb, operands: [id], flags }: Invocation<'dead-letters'>,
): Promise<boolean> {
  const { group, subscription, consumer, key, stream } = flags;
  if (group !== undefined)
    return (await findGroup((await runtime.store()).inspect.begin(), group)) !== undefined;
  if (await isRegistered(runtime, subscription ?? consumer)) return true;
  const names = { id, subscription, consumer, key, stream };
  // Without a name, the dead letters of any other service would match, and a discard is final.
  if (verb === 'discard' && Object.values(names).every((name) => name === undefined)) return false;
  const selection = selectionOf('dead-letters', {
    ...names,
    state: flags.retrying ? 'retrying' : 'dead',
  });
  return (await (await runtime.deadLetterCommands()).count(selection)) > 0;
}
