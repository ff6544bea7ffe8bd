import { malformed, ToolkitError } from '../core/errors.ts';
import type { System } from '../core/ports.ts';
import { inTimeOf, jittered, pause, timed } from '../core/time.ts';
import {
  type CounterState,
  carriedBy,
  carries,
  type Entry,
  isSetBack,
  type Numbering,
  planCarrying,
  planNumbers,
  streamConflict,
  type Unnumbered,
} from './decide.ts';
import type { StreamStore } from './store.ts';

type NumberingParts = {
  readonly streams: StreamStore;
  readonly system: System;
  readonly handoffMs: number;
  readonly storeTimeoutMs: number;
  /** Numbers alone, without entries. */
  readonly isDirect: boolean;
};

/** `fresh` got their numbers by this call, `old` had them before; `refused`, by key, may have none in this stream. */
export type NumberedGroup = {
  readonly fresh: readonly Entry[];
  readonly old: readonly Entry[];
  readonly refused: ReadonlyMap<string, ToolkitError>;
  /** The counter carries the fresh ones, so they need no marks. */
  readonly isCarried: boolean;
};

/** `published`: the group that this publisher has published last. `keepMs`: how long an entry remembers its number. */
export type Carrying = { readonly published: readonly Entry[]; readonly keepMs: number };

/** For one stream one call at a time. Each @throws STORE_UNAVAILABLE, STREAM_CONTENDED, RECORD_UNREADABLE */
export type Numberer = {
  number(stream: string, group: readonly Unnumbered[], carrying?: Carrying): Promise<NumberedGroup>;
  /** Has the counter drop a group that is published, if it still carries that one. */
  drop(stream: string, published: readonly Entry[]): Promise<void>;
};

const commitTries = 20;
const longestPauseMs = 1_000;
const fullLookEvery = 3;
/** How many streams' counters are remembered; another one costs a read. */
const rememberedCounters = 10_000;

/** A publisher remembers which group a counter carries, and not its messages. */
function withoutBodies(state: CounterState): CounterState {
  if (!('counter' in state && state.counter.carried)) return state;
  const { counter } = state;
  const entries = state.counter.carried.entries.map((entry) => ({ ...entry, message: null }));
  return { ...state, counter: { ...counter, carried: { ...state.counter.carried, entries } } };
}

/**
 * Numbers groups of a stream, one after the other: counter and entries in one commit, on the counter's version that the last commit left (protocol
 * 3.3).
 *
 * A commit is refused when another publisher was first, or when a key of the group has a number already. Its answer may also be lost. In each case the
 * counter and the entries are read in one snapshot: an entry that is there has its number, and the others are tried again.
 */
export function createNumbering(parts: NumberingParts): Numberer {
  const { handoffMs, storeTimeoutMs, isDirect } = parts;
  const system = inTimeOf(parts.streams, parts.system);
  const { clock } = system;
  const streams = timed(parts.streams, clock, storeTimeoutMs);
  const counters = new Map<string, CounterState>();
  const remember = (stream: string, state: CounterState) => {
    counters.delete(stream);
    counters.set(stream, withoutBodies(state));
    const [oldest] = counters.keys();
    if (counters.size > rememberedCounters && oldest !== undefined) counters.delete(oldest);
  };

  const look = async (stream: string, group: readonly Unnumbered[]) => {
    const seen = await streams.look(stream, isDirect ? [] : group);
    // A publisher that remembers higher numbers finds this. To look for them in the entries would take each one that starts a query, and an index.
    if (isSetBack(counters.get(stream), seen.state))
      throw new ToolkitError(
        'RECORD_UNREADABLE',
        `the counter of stream ${stream} was set back, so that numbers would be given twice; where that is meant, delete it: a new one has a new epoch`,
      );
    remember(stream, seen.state);
    return seen;
  };

  /**
   * Looks again after a commit that did not succeed. After a lost race the first entry speaks for all, since a commit is there whole or not at all. All
   * entries are read where the first is there, where the counter has not moved (then one of them must be what was refused), and now and then in any case.
   */
  const lookAfter = async (stream: string, rest: readonly Unnumbered[], before: CounterState | undefined, isRace: boolean) => {
    if (isRace && before && rest.length > 1) {
      const seen = await look(stream, rest.slice(0, 1));
      const hasMoved = 'version' in seen.state && !('version' in before && before.version === seen.state.version);
      if (hasMoved && !seen.entries[0]) return { ...seen, entries: rest.map(() => undefined) };
    }
    return await look(stream, rest);
  };

  const contended = (stream: string) =>
    new ToolkitError('STREAM_CONTENDED', `stream ${stream}: ${commitTries} commits lost against other publishers, or an open transaction`);

  const drop: Numberer['drop'] = async (stream, published) => {
    let state = counters.get(stream);
    for (let tries = 1; tries <= commitTries; tries++, state = undefined) {
      state ??= (await look(stream, [])).state;
      if (!('counter' in state && carries(state, published))) return;
      const counter = { ...state.counter, rev: state.counter.rev + 1, carried: null };
      const written = await streams.append(stream, { counter, expected: state.version, entries: [] });
      if (written) return remember(stream, written);
    }
    throw contended(stream);
  };

  const number: Numberer['number'] = async (stream, group, carrying) => {
    const untilMs = clock.monotonicMs() + storeTimeoutMs;
    let nowMs = 0;
    const runId = isDirect ? system.randomId() : '';
    const sent = new Map<string, Entry>();
    /** Whether a commit of this call wrote the entry, and its answer was lost. */
    const isOwn = ({ key, state, seq, nextAttemptAtMs }: Entry) => {
      const own = sent.get(key);
      return state === 'pending' && own?.seq === seq && own.nextAttemptAtMs === nextAttemptAtMs;
    };
    const refused = new Map<string, ToolkitError>();
    const old: Entry[] = [];
    const ended = (fresh: readonly Entry[], others: readonly Entry[]): NumberedGroup => ({
      ...{ fresh, old: others, refused },
      isCarried: carries(counters.get(stream), fresh),
    });
    const done = () =>
      ended(
        old.filter(isOwn),
        old.filter((entry) => !isOwn(entry)),
      );
    let rest = group;
    let planned: Numbering | undefined;
    let failure: unknown;
    for (let tries = 1; tries <= commitTries; tries++) {
      const state = counters.get(stream);
      if (state) {
        for (const one of rest) {
          const conflict = streamConflict(state, rest, one);
          if (conflict !== undefined) refused.set(one.key, malformed(conflict));
        }
        if (refused.size > 0) rest = rest.filter(({ key }) => !refused.has(key));
        if (rest.length === 0) return done();
        // What is sent again on the same version is sent as it was. On another one it is stamped anew, so that instants grow with the numbers.
        if (planned?.expected !== ('version' in state ? state.version : 'absent')) nowMs = clock.nowMs();
        planned = planNumbers(state, rest, { nowMs, handoffMs });
        if (carrying) planned = planCarrying(state, planned, carrying.published, carrying.keepMs);
        failure = undefined;
        const sentAtMs = clock.monotonicMs();
        try {
          const written = isDirect ? { ...planned, counter: { ...planned.counter, runId }, entries: [] } : planned;
          const counter = await streams.append(stream, written);
          if (counter) {
            remember(stream, { ...counter, counter: { carried: carriedBy(state) ?? null, ...counter.counter } });
            return ended(planned.entries, old);
          }
        } catch (error) {
          if (clock.monotonicMs() >= untilMs) throw error;
          failure = error;
        }
        for (const entry of planned.entries) sent.set(entry.key, entry);
        // The pause is as long as a commit takes here: publishers that come back sooner only make each other lose.
        const tookMs = Math.max(clock.monotonicMs() - sentAtMs, 10);
        await pause(clock, jittered(system, Math.min(tookMs * tries, longestPauseMs)));
      }
      const seen = await lookAfter(stream, rest, state, failure === undefined && tries % fullLookEvery !== 0);
      if (isDirect) {
        // The counter shows the last commit of this call. Those before it can no longer be applied: they started from an older version.
        const isApplied = 'counter' in seen.state && seen.state.counter.runId === runId;
        if (planned && isApplied) return ended(planned.entries, old);
        continue;
      }
      old.push(...seen.entries.filter((entry) => entry !== undefined));
      rest = rest.filter((_, index) => !seen.entries[index]);
      if (rest.length === 0) return done();
    }
    throw failure ?? contended(stream);
  };
  return { number, drop };
}
