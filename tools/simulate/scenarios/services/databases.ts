import { basename } from 'node:path';
import { decodeName, encodeName, streamSourceOf } from '../../../../src/shared/core/message.ts';
import type { DeadLetterRecord } from '../../../../src/shared/failures/dead-letters/store.ts';
import type { Cursor } from '../../../../src/shared/fifo/cursor.ts';
import type { Counter, Entry } from '../../../../src/shared/outbox/decide.ts';
import { originOfEpoch, stampMs } from '../../../../src/shared/outbox/decide-source.ts';
import { effectsCollection } from '../../checks/exactly-once.ts';
import type { Stage } from '../../engine/environment.ts';
import { createDocuments, documentsClient } from '../../fakes/firestore.ts';
import { startMs } from '../basic/plan.ts';
import type { Expiry, Numbering } from './outcome.ts';
import { day, type ServiceName, serviceNames } from './plan.ts';
import type { World } from './run.ts';

export type Database = ReturnType<typeof createDatabase>;

export function createDatabase({ time }: Stage) {
  const documents = createDocuments(time.nowMs);
  const byId = <T>(collection: string): [string, T][] =>
    [...(documents.collections.get(collection) ?? [])].map(([id, { fields }]) => [id, fields as T]);
  return {
    documents,
    byId,
    all: <T>(collection: string): T[] => byId<T>(collection).map(([, fields]) => fields),
    /** A client for operators, whose calls take no time and never fail. */
    client: documentsClient(documents, {
      call: async (_, apply) => apply(),
      here: (run) => run(),
      pause: time.pause,
    }),
    restores: 0,
    wipes: 0,
  };
}

/** Reports the documents that a commit creates or deletes. A restore does neither. */
function watch<T>(
  database: Database,
  collection: string,
  on: { created?(id: string, fields: T): void; deleted?(id: string, fields: T): void },
): void {
  let before = new Map<string, T>();
  let { restores } = database;
  database.documents.onCommit(collection, () => {
    const [previous, now] = [before, new Map(database.byId<T>(collection))];
    const isRestore = restores !== database.restores;
    [before, restores] = [now, database.restores];
    if (isRestore) return;
    for (const [id, fields] of now) if (!previous.has(id)) on.created?.(id, fields);
    for (const [id, fields] of previous) if (!now.has(id)) on.deleted?.(id, fields);
  });
}

export const bodyOf = (message: { readonly data: Uint8Array | null } | null): string | undefined =>
  message?.data ? Buffer.from(message.data).toString() : undefined;

function noteExpiry(world: World, kind: Expiry['kind'], name: string, unfinished: Numbering[]) {
  world.tell(() => `the ${kind} ${name} expires`);
  const ids = unfinished.map(({ item }) => item.id);
  world.seen.expiries.push({ kind, name, atMs: world.sinceMs(), unfinished: ids });
}

function watchPublisher(world: World, service: ServiceName): void {
  const { seen, items, sinceMs, tell } = world;
  const database = world.databases[service];
  watch<Entry>(database, 'ptk-outbox', {
    created(id, { key, message, stream, epoch, seq }) {
      if (stream === '') return;
      // A publisher that marks a rolled-back entry as published creates it without the counter.
      const { createdAt } = database.documents.get('ptk-outbox', id) ?? {};
      const counter = database.documents.get('ptk-streams', encodeName(stream, 'the stream'));
      if (!createdAt || !counter?.updatedAt.isEqual(createdAt)) return;
      const item = items.get(bodyOf(message) ?? '') ?? items.get(key);
      if (!item) return;
      tell(() => `${service} numbers ${item.id} as ${seq} of ${stream} in epoch ${epoch}`);
      const line = `${item.stream} on ${item.topic} from ${service} ${database.wipes}`;
      const stamp = (message && streamSourceOf(message)?.stamp) || Number.POSITIVE_INFINITY;
      const place = { stream, epoch, seq, atMs: sinceMs(), stampedAtMs: stampMs(stamp) - startMs };
      seen.numberings.push({ item, key, line, ...place, isRolledBack: false, publications: [] });
    },
  });
  watch<DeadLetterRecord>(database, 'ptk-dead-letters', {
    created(_, { message, reason }) {
      const id = bodyOf(message);
      if (id === undefined || reason !== 'ledgerMissing') return;
      tell(() => `${id} becomes a dead letter of ${service} (${reason})`);
      seen.withoutEntry.add(id);
    },
  });
  watch<Counter>(database, 'ptk-streams', {
    deleted(id) {
      const unpublished = seen.numberings.filter(
        ({ item, stream, publications }) =>
          item.service === service && stream === decodeName(id) && publications.length === 0,
      );
      noteExpiry(world, 'counter', `${id} of ${service}`, unpublished);
    },
  });
}

function watchSubscriber(world: World): void {
  const { seen, sinceMs, tell, uncommitted } = world;
  const database = world.databases.billing;
  watch(database, effectsCollection, {
    created(id) {
      for (const effect of uncommitted[Number(id)] ?? []) {
        tell(() => `${effect.machine.name}: ${effect.subscriber.name} commits ${effect.id}`);
        seen.effects.push({ ...effect, atMs: sinceMs() });
      }
    },
  });
  watch<DeadLetterRecord>(database, 'ptk-dead-letters', {
    created(_, { message, key, subscription, reason }) {
      const id = bodyOf(message) ?? key;
      tell(() => `${id} becomes a dead letter of ${subscription} (${reason})`);
      seen.letters.push({ id, subscription, reason, atMs: sinceMs() });
    },
  });
  watch<{ stream: string }>(database, 'ptk-parked', {
    created(id, { stream }) {
      tell(() => `parked: ${id}`);
      seen.parkedUnder.add(stream);
    },
    deleted: (id) => tell(() => `no longer parked: ${id}`),
  });
  watch<Cursor>(database, 'ptk-cursors', {
    deleted(id, { epoch, last }) {
      const [consumer, name = ''] = id.split('~');
      const waiting = seen.numberings.filter(
        (one) =>
          one.epoch === epoch &&
          one.seq > last &&
          one.stream === decodeName(name)?.split('#')[0] &&
          one.publications.some(
            ({ atMs, isTombstone, takenBy }) =>
              !isTombstone &&
              atMs < sinceMs() - day &&
              [...takenBy].some((path) => basename(path) === consumer),
          ) &&
          !seen.effects.some((effect) => effect.id === one.item.id),
      );
      // With the same epoch, the message may belong to the other origin's cursor.
      noteExpiry(world, 'cursor', id, world.plan.setup.second?.hasSameEpoch ? [] : waiting);
    },
  });
}

/**
 * Gives each new counter of `sales` an empty twin in another database, as if both had been created
 * in the same millisecond.
 */
function shareEpochs({ databases, sinceMs }: World, service: ServiceName): void {
  const { client, documents } = databases[service];
  watch<Counter>(databases.sales, 'ptk-streams', {
    created(id, { source, ...counter }) {
      // Two counters that derive their origin from one epoch cannot be told apart (protocol 3.14).
      if (source?.origin === originOfEpoch(counter.epoch)) return;
      // An unused `STREAM@TOPIC` would keep the counter of `STREAM` from expiring.
      if (sinceMs() < day && !id.includes('%40') && !documents.get('ptk-streams', id))
        void client.doc(`ptk-streams/${id}`).set({ ...counter, next: 1 });
    },
  });
}

/** Records what the databases commit. The checks compare these records. */
export function watchDatabases(world: World): void {
  for (const service of serviceNames) watchPublisher(world, service);
  watchSubscriber(world);
  const { second } = world.plan.setup;
  if (second?.hasSameEpoch) shareEpochs(world, second.service);
}
