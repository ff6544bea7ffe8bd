import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import * as tls from 'node:tls';
import { invalid, textOf } from '../shared/core/errors.ts';
import type { Environment } from '../shared/core/options.ts';
import type { Log, RecordStore } from '../shared/core/ports.ts';
import { system } from '../shared/core/time.ts';
import type { DedupRecord } from '../shared/dedup/decide.ts';
import type { KeepDuplicates } from '../shared/dedup/duplicates.ts';
import { notingLongRuns } from '../shared/dedup/long-runs.ts';
import { checkStore } from '../shared/dedup/store-check.ts';
import { twoTierRecordStore } from '../shared/dedup/two-tier.ts';
import { duplicatesInDocuments, duplicatesInFirestore } from '../shared/firestore/duplicates.ts';
import { firestoreRecordStore } from '../shared/firestore/records.ts';
import { restDatabase } from '../shared/firestore/rest.ts';
import type { Rest } from '../shared/google/rest.ts';
import { loadClient } from '../shared/packages.ts';
import { type RedisClient, redisClientOptions } from '../shared/redis/client.ts';
import { duplicatesInRedis } from '../shared/redis/duplicates.ts';
import { checkRedis, redisDoneCache, redisRecordStore } from '../shared/redis/records.ts';
import { connectFirestore, reached } from './clients.ts';
import type { Settings } from './settings.ts';

/** A store and what closes its clients. */
export type OpenStore = {
  readonly store: RecordStore<DedupRecord>;
  /** Keeps the duplicates where the records are. */
  readonly keepDuplicates: KeepDuplicates;
  close(): Promise<void>;
};

/**
 * Opens and checks the store where the deployables of these settings keep dedup keys: a claim holds, and no key is evicted before its time.
 * @param rest the way to Firestore, in place of Google's client
 * @throws INVALID_SETTINGS when it cannot be reached or fails its check
 */
export async function openDedupStore(settings: Settings, log: Log, rest?: Rest, environment: Environment = {}): Promise<OpenStore> {
  const opened = await open(settings, log, rest, environment);
  await checkStore(opened.store, system);
  return opened;
}

async function open(settings: Settings, log: Log, rest: Rest | undefined, environment: Environment): Promise<OpenStore> {
  const prefix = settings.COLLECTION_PREFIX;
  if (settings.STORE === 'redis') {
    const client = await openRedis(settings, log);
    const store = redisRecordStore<DedupRecord>(client, `${prefix}ptk:dedup:`);
    return { store, keepDuplicates: duplicatesInRedis(client, prefix).keep, close: async () => client.destroy() };
  }
  const { store, keepDuplicates, close } = await openFirestore(settings, rest, environment);
  const truth = notingLongRuns(store, system.clock);
  if (settings.STORE === 'firestore') return { store: truth, keepDuplicates, close };
  const client = await openRedis(settings, log);
  return {
    store: twoTierRecordStore<DedupRecord>({ fast: redisDoneCache(client, `${prefix}ptk:done:`), truth, system, log }),
    keepDuplicates,
    async close() {
      client.destroy();
      await close();
    },
  };
}

async function openFirestore(settings: Settings, rest: Rest | undefined, environment: Environment): Promise<OpenStore> {
  const prefix = settings.COLLECTION_PREFIX;
  if (!rest) {
    const db = await connectFirestore(settings, { environment });
    const store = firestoreRecordStore<DedupRecord>(db, system.clock, `${prefix}ptk-dedup`);
    return { store, keepDuplicates: duplicatesInFirestore(() => db, prefix), close: () => db.terminate() };
  }
  const db = restDatabase(rest, settings.GOOGLE_CLOUD_PROJECT, settings.FIRESTORE_DATABASE, system.clock);
  const store = db.records<DedupRecord>(`${prefix}ptk-dedup`);
  await reached('Firestore', store.get('start'), settings);
  return { store, keepDuplicates: duplicatesInDocuments(db.set, prefix), close: async () => {} };
}

/** A connected client. It is logged where its server may evict keys. */
async function openRedis(settings: Settings, log: Log): Promise<RedisClient & { destroy(): void }> {
  const client = await connectRedis(settings, log);
  const policy = await checkRedis(client, `${settings.COLLECTION_PREFIX}ptk:check:`);
  if (policy !== undefined && policy !== 'noeviction')
    log.warn({ policy }, 'Redis evicts keys before their time when it is full: set maxmemory-policy to noeviction');
  return client;
}

/**
 * A Redis client, of one server or of a cluster, that has answered.
 * @throws INVALID_SETTINGS when the server cannot be reached
 */
export async function connectRedis(settings: Settings, log: Log) {
  const { REDIS_URL, REDIS_CA_FILE, REDIS_CLUSTER } = settings;
  const onError = (error: unknown) => log.warn({ reason: textOf(error) }, 'connection to Redis');
  const { protocol, hostname, username, password } = new URL(REDIS_URL);
  const checkServerIdentity = identityCheck(hostname);
  const ca = REDIS_CA_FILE && { ca: readCaFile(REDIS_CA_FILE) };
  const secured = protocol === 'rediss:' || ca ? { socket: { tls: true as const, checkServerIdentity, ...ca } } : {};
  if (REDIS_CLUSTER === 'on') {
    // Nodes that are found later are reached as the first one is.
    const login = {
      ...(username && { username: decodeURIComponent(username) }),
      ...(password && { password: decodeURIComponent(password) }),
    };
    const { createCluster } = await import('redis').catch(withoutRedis);
    const cluster = createCluster({ rootNodes: [{ url: REDIS_URL }], defaults: redisClientOptions({ ...secured, ...login }) });
    cluster.on('error', onError);
    await reached('Redis', cluster.connect(), settings);
    return cluster;
  }
  const { createClient } = await loadClient('redis', () => import('redis')).catch(withoutRedis);
  const client = createClient(redisClientOptions({ url: REDIS_URL, ...secured }));
  client.on('error', onError);
  await reached(
    'Redis',
    client.connect().then(() => client.ping()),
    settings,
  );
  return client;
}

/** Installed by whoever keeps keys in Redis. @throws INVALID_SETTINGS where it is not */
function withoutRedis(error: { readonly code?: string }): never {
  if (error.code !== 'ERR_MODULE_NOT_FOUND') throw error;
  throw invalid('keys in Redis need the package redis, which is not installed: npm install redis');
}

/**
 * Node takes an address from the alternative names alone; Memorystore's certificates have it in their subject (`docs/facts.md` E). The nodes
 * of a cluster are reached by their addresses, and may have a certificate for the name by which the cluster was asked for.
 */
function identityCheck(named: string) {
  return (host: string, certificate: tls.PeerCertificate): Error | undefined => {
    const isAddressOfSubject = isIP(host) !== 0 && certificate.subjectaltname === undefined && certificate.subject.CN === host;
    const isNamed = () => tls.checkServerIdentity(named, certificate) === undefined;
    return isAddressOfSubject || isNamed() ? undefined : tls.checkServerIdentity(host, certificate);
  };
}

/**
 * The certificates of `REDIS_CA_FILE`, as TLS reads them.
 * @throws INVALID_SETTINGS where it cannot be read or holds none: TLS would blame the certificate of the server
 */
export function readCaFile(path: string): string {
  const certificates = certificatesIn(bytesOf(path));
  if (certificates !== '') return certificates;
  throw invalid(`REDIS_CA_FILE is "${path}", which holds no certificate; it must be a PEM file, with -----BEGIN CERTIFICATE-----`);
}

function bytesOf(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    throw invalid(`REDIS_CA_FILE is "${path}", which cannot be read: ${textOf(error)}`);
  }
}

/** Without a byte order mark, and without every other byte of UTF-16: PEM is ASCII. */
function certificatesIn(bytes: Buffer): string {
  const text = bytes.toString('latin1').replace(/[^\t\r\n -~]/g, '');
  return text.match(/-----BEGIN ([A-Z\d]+ )?CERTIFICATE-----.+?-----END ([A-Z\d]+ )?CERTIFICATE-----/gs)?.join('\n') ?? '';
}
