import type { Firestore } from '@google-cloud/firestore';
import { textOf } from '../shared/core/errors.ts';
import { documentId, hash } from '../shared/core/message.ts';
import type { Log, Publisher, System } from '../shared/core/ports.ts';
import { consumerScope } from '../shared/dedup/run.ts';
import { firestorePayloadStore } from '../shared/firestore/payloads.ts';
import { firestoreStreamStore } from '../shared/firestore/streams.ts';
import { readingOfSettings } from '../shared/keys/keys.ts';
import { type DeadLetterInfo, keyOfDeadLetter } from '../shared/redrive/parse.ts';
import type { RedriveParts } from '../shared/redrive/redrive.ts';
import { createSendNext, type SendNext } from '../shared/redrive/send-next.ts';
import type { Settings } from './settings.ts';

export type StoresParts = {
  readonly settings: Settings;
  /** Called once, for the first letter that needs the database: the keys may be in Redis alone. */
  readonly open: () => Promise<Firestore>;
  readonly publisher: Publisher;
  readonly system: System;
  readonly log: Log;
};

/** How a redrive finds records, streams and payloads where the consumer of these settings keeps them. */
export function redriveStores(parts: StoresParts): Pick<RedriveParts, 'recordOf' | 'sendNext' | 'openPayloads'> {
  const { settings, publisher, system, log } = parts;
  const { COLLECTION_PREFIX: prefix } = settings;
  let opening: Promise<Firestore> | undefined;
  let numbers: SendNext | undefined;
  const open = () => {
    opening ??= parts.open();
    return opening;
  };
  return {
    recordOf: recordsOf(settings),
    async sendNext(asked) {
      const db = await open().catch((error: unknown) => textOf(error));
      if (typeof db === 'string') return { kind: 'refused', why: `its stream is not known: ${db}` };
      numbers ??= createSendNext({ streams: firestoreStreamStore(db, system.clock, prefix), publisher, system, log });
      return await numbers(asked);
    },
    openPayloads: async () => firestorePayloadStore(await open(), system.clock, prefix),
  };
}

/** Where the consumer that the settings name keeps its keys. */
function recordsOf(settings: Settings): ((info: DeadLetterInfo) => string | undefined) | undefined {
  if (settings.CONSUMER === '') return undefined;
  const scope = consumerScope(settings.CONSUMER);
  const { keyOf: own } = readingOfSettings(settings);
  return ({ deadLetter, source, originId, key: known }) => {
    const key = own ? keyOfDeadLetter(deadLetter, source, originId, own) : known;
    return key === '' ? undefined : documentId(scope, hash(key));
  };
}
