import { textOf } from '../../shared/core/errors.ts';
import { memoized } from '../../shared/core/lazy.ts';
import { documentId, hash, type KeyOf } from '../../shared/core/message.ts';
import { consumerScope } from '../../shared/dedup/run.ts';
import { createDiscardMarks } from '../../shared/failures/dead-letters/discarded.ts';
import { withStoredLetters } from '../../shared/failures/dead-letters/redriven.ts';
import { keyOfDeadLetter } from '../../shared/failures/redrive/parse.ts';
import {
  type AcceptParts,
  type RedriveCounts,
  type RedriveParts,
  redrive,
} from '../../shared/failures/redrive/redrive.ts';
import type { RedriveSelection } from '../../shared/failures/redrive/scan.ts';
import { createSendNext, type SendNext } from '../../shared/failures/redrive/send-next.ts';
import type { RuntimeContext } from '../context/context.ts';
import { letterStorePartsOf } from '../context/dead-letters.ts';
import { createDiversionCheck } from './diverted-messages.ts';

export type RedriveRequest = RedriveSelection &
  Pick<RedriveParts, 'as' | 'topic' | 'dryRun' | 'namesUnhandled' | 'report'> & {
    /**
     * The consumer whose records are reset if a dead letter does not identify its record; empty for
     * none.
     */
    readonly consumer: string;
    /** How that consumer finds a message's key. */
    readonly keyOf: KeyOf | undefined;
    /**
     * The full name of the subscription's topic. If set, the stored dead letters of that topic are
     * resolved too.
     */
    readonly deadLetterTopic?: string | undefined;
  };

/** Publishes dead letters again, or drops them. */
export async function runRedrive(
  context: RuntimeContext,
  given: RedriveRequest,
): Promise<RedriveCounts> {
  const { consumer, keyOf, deadLetterTopic: topic, ...request } = given;
  const parts = await redrivePartsOf(context, consumer, keyOf);
  if (!(await context.storesDeadLetters().catch(() => false)))
    return redrive({ ...request, ...parts });
  const letters = await letterStorePartsOf(context);
  const deadLetters = withStoredLetters(letters, request.deadLetters, {
    topic,
    isLooking: request.dryRun,
    markDiscarded:
      request.as === 'keep-old'
        ? createDiscardMarks(
            { ...letters, records: parts.store },
            (await context.store()).relayLeases,
          )
        : undefined,
  });
  const whyDropped = createDiversionCheck(context, topic);
  return redrive({ ...request, ...parts, deadLetters, stored: deadLetters.stored, whyDropped });
}

export async function redrivePartsOf(
  context: RuntimeContext,
  consumer: string,
  keyOf: KeyOf | undefined,
): Promise<Omit<AcceptParts, 'deadLetters' | 'as' | 'dryRun'>> {
  const { publisher, system, log } = context;
  // Tried once, for the first dead letter that needs the database: with the keys in Redis there may
  // be none.
  const database = memoized(() => context.store());
  let sendNext: SendNext | undefined;
  return {
    publisher,
    system,
    store: await context.recordsOf(),
    recordOf: consumer === '' ? undefined : recordIdsOf(consumer, keyOf),
    openPayloads: async () => (await database()).payloads,
    async sendNext(next) {
      const store = await database().catch(textOf);
      if (typeof store === 'string')
        return { kind: 'refused', why: `its stream is not known: ${store}` };
      sendNext ??= createSendNext({ streams: store.streams, publisher, system, log });
      const send = sendNext;
      return await context.projectGuard.actOn(next.topic, () => send(next));
    },
  };
}

function recordIdsOf(consumer: string, keyOf: KeyOf | undefined): RedriveParts['recordOf'] {
  const scope = consumerScope(consumer);
  return ({ deadLetter, source, originId, key: known }) => {
    const key = keyOf ? keyOfDeadLetter(deadLetter, source, originId, keyOf) : known;
    return key === '' ? undefined : documentId(scope, hash(key));
  };
}
