import { invalid } from '../../core/errors.ts';
import { refuseIgnored } from '../../core/ignored-members.ts';
import { tryParseJson } from '../../core/json.ts';
import type { RecordStore, Revised, Stored } from '../../core/ports.ts';
import type { DedupRecord } from '../../dedup/decide.ts';
import type { DoneCache } from '../../dedup/two-tier.ts';
import {
  type RedisClient,
  type RedisStoreOptions,
  script,
  scriptsOn,
  unexpectedReplyError,
  unreadableValueError,
} from './client.ts';

/*
 * A value has three lines: its version (`rev.runId`), the TTL that it was written with, and the record. Its age is that TTL minus the
 * remaining TTL (protocol 0.5). If it has no TTL, or the TTL counts from an earlier time, the second line is `@` and a server timestamp.
 * Scripts return a single string, which all protocols and clients handle alike: `written`, or the server's time followed by the
 * remaining TTL and the value, if there is one.
 *
 * A write with a TTL therefore needs no `TIME` call, which makes a new message a third cheaper than storing a timestamp in each value.
 */
const get = `local v=redis.call('GET',KEYS[1])`;
const now = `local t=redis.call('TIME') local now=t[1]*1000+math.floor(t[2]/1000)`;
const told = `${now} return v and now..' '..redis.call('PTTL',KEYS[1])..'\\n'..v or now..''`;

const getScript = script(`${get}\n${told}`);

/** Memorystore blocks `CONFIG`. Other hosts deny `INFO` or omit the policy, which is then empty. */
const readPolicy = `local info=redis.pcall('INFO','memory')
local policy=type(info)=='string' and string.match(info,'maxmemory_policy:([%w-]+)') or ''`;
/** Ends a script with `evicts` and the policy, if that policy is known to delete keys early. */
const unlessEvicting = `${readPolicy}
if string.find(policy,'^volatile%-') or string.find(policy,'^allkeys%-') then return 'evicts '..policy end`;

const policyScript = script(`${unlessEvicting}\nreturn ''`);

/**
 * ARGV: the expected prefix of the stored value ('' for no value), the new value in two parts, its
 * TTL ('' for none), whether to check the eviction policy, and a deadline if the client may queue
 * commands. Without a TTL, the server's time goes between the parts. Otherwise the first is the
 * whole value, which saves a copy in Lua.
 *
 * This one script claims, renews, finishes and detects duplicates. `SET NX GET` would be cheaper,
 * but needs a second call to get the age of an existing claim. The first `SET` may fail, so that a
 * full or read-only server still reports duplicates.
 */
const putScript = script(`if ARGV[5]~='' then ${unlessEvicting} end
if ARGV[6] then ${now} if now>tonumber(ARGV[6]) then return 'late '..now end end
local e=ARGV[1]
if e=='' and ARGV[4]~='' then
local r=redis.pcall('SET',KEYS[1],ARGV[2],'PX',ARGV[4],'NX') if r and r.ok then return 'written' end
end
${get}
if v and (e=='' or string.sub(v,1,#e)~=e) or not v and e~='' then ${told} end
if ARGV[4]~='' then redis.call('SET',KEYS[1],ARGV[2],'PX',ARGV[4])
else ${now} redis.call('SET',KEYS[1],ARGV[2]..'@'..now..ARGV[3]) end
return 'written'`);

/**
 * ARGV: the revision, the value's parts before and after its timestamp, the TTL, and optionally the
 * time from which the TTL counts (by default now).
 */
const keepScript = script(`${get}
if v and tonumber(string.match(v,'^%d+'))>=tonumber(ARGV[1]) then ${told} end
${now}
local at=ARGV[5] or now
local left=math.floor(at+ARGV[4]-now)
if left<=0 then ${told} end
redis.call('SET',KEYS[1],ARGV[2]..'@'..at..ARGV[3],'PX',left)
return 'written'`);

const probeScript = script(`${readPolicy}
return redis.call('PTTL',KEYS[1])..' '..policy`);

/**
 * Stores records in Redis:
 * `redisRecordStore(await createClient(redisClientOptions({ url })).connect(), 'ptk:dedup:')`.
 * @param prefix prepended to every key
 * @throws INVALID_SETTINGS unless the client is connected. `put` throws it if the server's
 * `maxmemory-policy` evicts keys
 */
export function redisRecordStore<R extends Revised>(
  client: RedisClient,
  prefix: string,
  options?: RedisStoreOptions,
): RecordStore<R> {
  refuseIgnored('redisRecordStore', options);
  const scripts = scriptsOn(client, 'redisRecordStore', options);
  // Writes check the policy until one has passed, which needs no further round trip.
  let check = 'check';
  return {
    async get(key) {
      const name = nameIn(prefix, key);
      return answerOf<R>(name, await scripts.run(getScript, name, [])).stored;
    },
    async put(key, record, expected, keepMs) {
      const name = nameIn(prefix, key);
      const version = versionOf(record);
      const kept = keepMs === 'forever' ? '' : String(Math.ceil(keepMs));
      const [head, tail] = [`${version}\n`, `\n${jsonOf(record)}`];
      const start = expected === 'absent' ? '' : `${expected}\n`;
      const args = kept
        ? [start, head + kept + tail, '', kept, check]
        : [start, head, tail, '', check];
      const reply = await scripts.write(putScript, name, args);
      refuseEviction(reply);
      check = '';
      return reply === 'written' ? { version } : { conflict: answerOf<R>(name, reply).stored };
    },
  };
}

/**
 * A Redis cache for `twoTierRecordStore`: `redisDoneCache(client, 'ptk:done:')`.
 * @param prefix prepended to every key; it must differ from the prefix of any record store
 * @throws INVALID_SETTINGS unless the client is connected
 */
export function redisDoneCache<R extends DedupRecord = DedupRecord>(
  client: RedisClient,
  prefix: string,
): DoneCache<R> {
  const scripts = scriptsOn(client, 'redisDoneCache');
  return {
    async get(key) {
      const name = nameIn(prefix, key);
      return answerOf<R>(name, await scripts.run(getScript, name, []));
    },
    async keep(key, record, writtenAtMs) {
      const args = [
        String(record.rev),
        `${versionOf(record)}\n`,
        `\n${jsonOf(record)}`,
        String(record.ttlMs),
      ];
      if (writtenAtMs !== 'now') args.push(String(Math.floor(writtenAtMs)));
      await scripts.run(keepScript, nameIn(prefix, key), args);
    },
  };
}

/**
 * Verifies a server for `redisRecordStore` by writing a probe record:
 * `await checkRedis(client, 'ptk:check:')`. A cache for `twoTierRecordStore` needs no check.
 * @returns the server's `maxmemory-policy`, if readable
 * @throws INVALID_SETTINGS if that policy evicts keys, or the probe's TTL is missing or wrong;
 * STORE_UNAVAILABLE
 */
export async function checkRedis(client: RedisClient, prefix: string): Promise<string | undefined> {
  const keepMs = 60_000;
  const records = redisRecordStore(client, prefix);
  const { run } = scriptsOn(client, 'checkRedis');
  const probe = async () => {
    await records.put('probe', { rev: 1, runId: 'probe' }, 'absent', keepMs);
    return (await run(probeScript, `${prefix}probe`, [])).split(' ');
  };
  const first = await probe();
  // The probe of an earlier process may have expired between the two calls.
  const [ttlMs, policy] = first[0] === '-2' ? await probe() : first;
  if (!(Number(ttlMs) >= 0 && Number(ttlMs) <= keepMs))
    throw invalid(
      `Redis keeps ${prefix}probe with a time to live of ${ttlMs} ms; it was asked for ${keepMs}`,
    );
  return policy === '' ? undefined : policy;
}

/** The check of a store's first write, without the write. @throws INVALID_SETTINGS, STORE_UNAVAILABLE */
export const checkEviction = async (client: RedisClient, key: string): Promise<void> =>
  refuseEviction(await scriptsOn(client, 'checkEviction').run(policyScript, key, []));

function refuseEviction(reply: string): void {
  if (reply.startsWith('evicts '))
    throw invalid(
      `Redis has the maxmemory-policy ${reply.slice('evicts '.length)}, so it evicts keys when it is full, and their duplicates would run again. Set maxmemory-policy to noeviction. A program that has no keys in Redis yet can instead use it as a cache in front of the database: store: 'two-tier', STORE=two-tier or twoTierRecordStore`,
    );
}

/** The first `~` of a document id, which ends the consumer's name, is a `:` in Redis. */
const nameIn = (prefix: string, key: string): string => prefix + key.replace('~', ':');
const versionOf = (record: Revised): string => `${record.rev}.${record.runId}`;
/**
 * Renames timestamp fields to their wire names. JSON escapes quotes inside strings, so `AtMs":` can
 * only end a property name.
 */
const jsonOf = (record: Revised): string => renamed(JSON.stringify(record), 'AtMs":', 'At":');
const withMs = (json: string): string => renamed(json, 'At":', 'AtMs":');

/**
 * Like `replaceAll`, but only before a digit. A regular expression or a copy of the record would
 * dominate the cost here.
 */
function renamed(json: string, ending: string, other: string): string {
  let done = '';
  let from = 0;
  for (let at = json.indexOf(ending); at !== -1; at = json.indexOf(ending, at + ending.length)) {
    const next = json.charCodeAt(at + ending.length);
    if (next < 0x30 || next > 0x39) continue;
    done += json.slice(from, at) + other;
    from = at + ending.length;
  }
  return from === 0 ? json : done + json.slice(from);
}

/**
 * @throws STORE_UNAVAILABLE for an invalid script reply; RECORD_UNREADABLE for a value that the
 * toolkit did not write
 */
function answerOf<R extends Revised>(
  key: string,
  text: string,
): { readonly nowMs: number; readonly stored: Stored<R> | undefined } {
  const versionAt = text.indexOf('\n') + 1;
  const leftAt = text.indexOf(' ') + 1;
  const nowMs = Number(versionAt === 0 ? text : text.slice(0, leftAt - 1));
  if (!(nowMs > 0)) throw unexpectedReplyError('an unrecognised string');
  if (versionAt === 0) return { nowMs, stored: undefined };
  const keptAt = text.indexOf('\n', versionAt) + 1;
  const jsonAt = text.indexOf('\n', keptAt) + 1;
  if (keptAt === 0 || jsonAt === 0) throw unreadableValueError(key, 'an unrecognised string');
  const version = text.slice(versionAt, keptAt - 1);
  const record = parseRecord(key, withMs(text.slice(jsonAt))) as R;
  const writtenAtMs = writtenAtMsOf(
    text.slice(keptAt, jsonAt - 1),
    Number(text.slice(leftAt, versionAt - 1)),
    nowMs,
  );
  if (versionOf(record) !== version || !Number.isInteger(record.rev))
    throw unreadableValueError(key, 'a string in another format');
  if (!Number.isInteger(writtenAtMs))
    throw unreadableValueError(key, 'a value whose age is unknown');
  return { nowMs, stored: { record, version, writtenAtMs, nowMs } };
}

/**
 * The age is derived from the remaining TTL, so the result is NaN if the TTL was removed
 * (`PERSIST`).
 */
function writtenAtMsOf(kept: string, leftMs: number, nowMs: number): number {
  if (kept.startsWith('@')) return Number(kept.slice(1));
  return leftMs < 0 ? Number.NaN : nowMs - (Number(kept) - leftMs);
}

function parseRecord(key: string, json: string): object {
  const value = tryParseJson(json);
  if (value === undefined) throw unreadableValueError(key, 'an unrecognised string');
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value;
  throw unreadableValueError(key, Array.isArray(value) ? 'an array' : 'JSON of another shape');
}
