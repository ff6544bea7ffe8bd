import { publicUrlOf } from '../../runtime/config/decide-database.ts';
import type { RuntimeContext } from '../../runtime/context/context.ts';
import type { ConsumerStream } from '../../shared/backends/store/inspection.ts';
import { invalid } from '../../shared/core/errors.ts';
import { shortName } from '../../shared/core/names.ts';
import { quoted } from '../../shared/core/quoted.ts';
import { searchConsumers } from './read-consumers.ts';

type Parts = Pick<RuntimeContext, 'store' | 'registry'>;

/** A name that a database does not know, and some names of that kind that the database knows. */
export type UnknownName = {
  readonly kind: 'subscription' | 'consumer' | 'stream' | 'delay id';
  readonly name: string;
  readonly known: readonly string[];
};

export type NameFilter = { readonly [Name in 'subscription' | 'consumer']?: string | undefined };

export const maxListed = 10;
const maxScanned = 200;

export function unknownNameText({ kind, name, known }: UnknownName): string {
  const listed = known.slice(0, maxListed).map(quoted).join(', ') || 'none';
  const text = `this database does not know the ${kind} ${quoted(name)}; known ${kind}s: ${listed}${known.length > maxListed ? ', …' : ''}`;
  return kind === 'stream'
    ? `${text}. A stream is known once a subscription has received one of its messages`
    : text;
}

/** The consumers that are registered or have stored records, sorted. It reads 200 of each kind. */
export async function knownConsumers({ store, registry }: Parts): Promise<string[]> {
  const queries = (await store()).inspect.begin();
  const [{ subscriptions }, stored, retries, letters] = await Promise.all([
    registry(),
    searchConsumers(queries, [], maxScanned),
    queries.storedRetries(maxScanned),
    queries.deadLetters({ state: 'dead' }, maxScanned),
  ]);
  const owners = [...subscriptions, ...retries, ...letters.rows];
  return [...new Set([...stored.rows, ...owners.flatMap(({ consumer }) => consumer || [])])].sort();
}

/** @returns `undefined` if the database knows the consumer */
async function unknownConsumer(parts: Parts, name: string): Promise<UnknownName | undefined> {
  if ((await parts.registry()).subscriptions.some(({ consumer }) => consumer === name))
    return undefined;
  const known = await knownConsumers(parts);
  return known.includes(name) ? undefined : { kind: 'consumer', name, known };
}

/** @returns `undefined` if the database knows the names in a filter for dead letters */
export async function unknownInFilter(
  parts: Parts,
  { subscription, consumer }: NameFilter,
): Promise<UnknownName | undefined> {
  if (subscription) {
    const name = shortName(subscription);
    const { subscriptions } = await parts.registry();
    const known = [...new Set(subscriptions.map((one) => one.name || one.consumer))];
    // Dead letters outlive the registrations of their workers.
    const queries = (await parts.store()).inspect.begin();
    const isKnown =
      known.includes(name) ||
      (await queries.deadLetters({ state: 'dead', subscription: name }, 1)).rows.length > 0;
    if (!isKnown) return { kind: 'subscription', name: subscription, known };
  }
  return consumer ? unknownConsumer(parts, consumer) : undefined;
}

/**
 * Whether a service has used the database. Low-level components do not register, so any record of a
 * message counts, also of a finished one. What a stray command leaves, such as a pause, does not.
 */
export async function hasServiceRecords(parts: Parts): Promise<boolean> {
  if ((await parts.registry()).services.length > 0) return true;
  const { scans, streamRecords, inspect } = await parts.store();
  const { services, consumers, outbox, parked, delays, retries, deadLetters } = scans;
  const { counters, cursors } = streamRecords;
  const queries = inspect.begin();
  const found = await Promise.all([
    ...[services, consumers, outbox, parked, delays, retries, deadLetters, counters, cursors].map(
      (records) => records.list('', 1),
    ),
    queries.lateness(0, 1),
    // The store's self-test leaves records of its own.
    queries.recordConsumers(2).then((names) => names.filter((name) => name !== 'ptk-check')),
  ]);
  return found.some(({ length }) => length > 0);
}

/** @throws INVALID_SETTINGS, STORE_UNAVAILABLE */
export async function refuseEmptyDatabase(
  parts: Parts & Pick<RuntimeContext, 'config'>,
): Promise<void> {
  if (await hasServiceRecords(parts)) return;
  const { database, postgres, projectId, settings } = parts.config;
  const { FIRESTORE_DATABASE: name, COLLECTION_PREFIX: prefix } = settings;
  const schema = postgres
    ? `the schema ${postgres.schema} of ${publicUrlOf(postgres.url) ?? 'DATABASE_URL'}`
    : 'this Postgres database';
  throw invalid(
    database === 'postgres'
      ? `${schema} holds no toolkit records; check DATABASE_URL and DATABASE_SCHEMA`
      : `the Firestore database ${name} of project ${projectId} holds no toolkit records${prefix && ` with the prefix ${prefix}`}; check the project, FIRESTORE_DATABASE and COLLECTION_PREFIX. If your service uses Postgres, set DATABASE_URL`,
  );
}

/** Whether a consumer has a position or a parked message in a stream. */
export async function knowsStream({ store }: Parts, place: ConsumerStream): Promise<boolean> {
  const queries = (await store()).inspect.begin();
  const [cursor] = await queries.progress([place]);
  return cursor !== undefined || (await queries.countParked(place, 1)).count > 0;
}
