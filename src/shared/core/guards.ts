import { invalid } from './errors.ts';
import { hasKnownMembers, warnOfIgnored } from './ignored-members.ts';

/** What each part must have, and who makes such a one. */
const kinds = {
  records: { members: ['get', 'put'], from: 'a record store, as firestoreRecordStore or redisRecordStore makes it' },
  inbox: { members: ['get', 'transact'], from: 'an inbox store, as firestoreInbox makes it' },
  fifo: { members: ['look', 'park', 'put'], from: 'a FIFO store, as firestoreFifoStore makes it' },
  streams: { members: ['look', 'append'], from: 'a store of streams, as firestoreStreamStore makes it' },
  documents: { members: ['load', 'save'], from: 'versioned documents, as firestoreVersionedDocuments makes them' },
  ledger: { members: ['get', 'put', 'look'], from: 'a delay ledger, as firestoreDelayLedger makes it' },
  scheduler: { members: ['schedule', 'remove'], from: 'a scheduler, as cloudTasksScheduler makes it' },
  system: { members: ['clock', 'randomId', 'random'], from: '`system` of this package' },
  log: { members: ['debug', 'info', 'warn', 'error'], from: 'a log with debug, info, warn and error, as pino or console' },
  deadLetters: { members: ['publish'], from: 'dead letters, as deadLetterTopic or rejectedDeadLetters makes them' },
  publisher: { members: ['publish'], from: 'a publisher, as pubsubPublisher makes it' },
  firestore: { members: ['collection'], from: 'a Firestore client, as firestoreClient makes it' },
  doneCache: { members: ['get', 'keep'], from: 'a fast tier, as redisDoneCache makes it' },
  name: { members: ['trim'], from: 'a name' },
  subscription: { members: ['on', 'off', 'close', 'setOptions'], from: 'a Subscription of @google-cloud/pubsub' },
} as const;

type Kind = keyof typeof kinds | { readonly members: readonly string[]; readonly from: string };

export const nameOf = (value: unknown): string => (value === null ? 'null' : Array.isArray(value) ? 'an array' : typeof value);

/**
 * What types tell in TypeScript, for who writes plain JavaScript: a missing part would fail message by message. Warns of members that the taker ignores.
 * @throws INVALID_SETTINGS naming the part, what was given and what makes one
 */
export function checkParts(taker: string, parts: unknown, wanted: Readonly<Record<string, Kind>>): void {
  if (typeof parts !== 'object' || parts === null) throw invalid(`${taker} takes an object with its parts, and was given ${nameOf(parts)}`);
  if (hasKnownMembers(taker)) warnOfIgnored(taker, parts);
  for (const [name, kind] of Object.entries(wanted)) {
    const part: unknown = Reflect.get(parts, name);
    const { members, from } = typeof kind === 'string' ? kinds[kind] : kind;
    if (part === undefined || part === null) throw invalid(`${taker} was given no ${name}; it needs ${from}`);
    const missing = members.find((member) => Reflect.get(Object(part), member) === undefined);
    if (missing !== undefined) throw invalid(`${taker} was given ${nameOf(part)} without ${missing} as ${name}; it needs ${from}`);
  }
}

/**
 * @param inner whether a layer of dedup is put around it
 * @throws INVALID_SETTINGS for what is no function, and for a fifo layer within dedup, which would stop its streams
 */
export function checkHandler(taker: string, handle: unknown, inner = false): void {
  if (typeof handle !== 'function') throw invalid(`${taker} takes a handler function, and was given ${nameOf(handle)}`);
  if (inner && 'sweep' in handle)
    throw invalid(`${taker} was given a fifo layer; it belongs outside: fifo(dedup(handle)), never dedup(fifo(handle))`);
}
