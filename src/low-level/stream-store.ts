import type { Clock, System } from '../shared/core/ports.ts';
import { endOfTimeMs } from '../shared/core/time.ts';
import type { CompleteStreamStore, StreamStore } from '../shared/outbox/store.ts';

/** What applies in place of the members that a user's own store may omit. */
const defaultsFor = (streams: StreamStore, clock: Clock) =>
  ({
    nowMs: () => clock.nowMs(),
    readClock: async () => (streams.nowMs ? streams.nowMs() : clock.nowMs()),
    // The calls of a transaction are then queued by its object.
    callsIn: () => undefined,
    history: async () => [],
    rejected: async () => [],
    pendingUnordered: (ids) =>
      streams.dueUnordered(endOfTimeMs, ids.length, ({ id }) => ids.includes(id)),
  }) satisfies Partial<CompleteStreamStore>;

type TransactionOf<Streams> = Streams extends StreamStore<infer Transaction> ? Transaction : never;

/** Adds the missing optional members to a factory's stream store. A complete store is not wrapped. */
export function withStreamDefaults<
  Parts extends { readonly streams: StreamStore; readonly system: System },
>(parts: Parts): Parts & { readonly streams: CompleteStreamStore<TransactionOf<Parts['streams']>> };
export function withStreamDefaults(parts: {
  readonly streams: StreamStore;
  readonly system: System;
}) {
  const { streams: given, system } = parts;
  const defaults = defaultsFor(given, system.clock);
  if (Object.keys(defaults).every((name) => Reflect.get(given, name))) return parts;
  // The store may be an instance of a class, whose methods need the original `this`.
  const streams = new Proxy(defaults, {
    get(_, name) {
      const member: unknown = Reflect.get(given, name);
      return typeof member === 'function'
        ? member.bind(given)
        : (member ?? Reflect.get(defaults, name));
    },
  });
  // So may the parts.
  return Object.setPrototypeOf({ ...parts, streams }, Object.getPrototypeOf(parts));
}
