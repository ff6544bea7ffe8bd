import { type FaultKind, faultKinds } from '../core/faults.ts';
import type { Time } from '../core/time.ts';

/** `expired`: a delivery's ack deadline passed. `dropped`: the message's retention period ended. */
type Step = 'published' | 'delivered' | 'acked' | 'nacked' | 'expired' | 'dead' | 'dropped';

export type HistoryEvent = {
  readonly atMs: number;
  readonly kind: Step | 'fault';
  /** The kind of fault, for a `fault` event. */
  readonly fault?: FaultKind;
  readonly messageId: string;
  /** The full name of the topic for a publish, and of the subscription otherwise. */
  readonly resource: string;
  /** The `ptk-key` of a published message, if it has one. */
  readonly key?: string;
};

/** The number of published messages and of deliveries, including redeliveries. */
export type MessageUsage = { readonly publishes: number; readonly deliveries: number };

/**
 * Records the most recent events of all messages, such as deliveries and acks. Only ids, keys and
 * times are stored, so no acked message stays in memory.
 */
export type History = ReturnType<typeof createHistory>;

const maxEvents = 10_000;

/**
 * A ring buffer of numbers and existing strings. Each message causes three events, so recording an
 * event allocates no object.
 */
export function createHistory(time: Time) {
  const instants = new Float64Array(maxEvents);
  const ids = new Float64Array(maxEvents);
  const kinds: (Step | FaultKind)[] = new Array(maxEvents).fill('published');
  const resources: string[] = new Array(maxEvents).fill('');
  const keys: (string | undefined)[] = new Array(maxEvents).fill(undefined);
  let count = 0;
  const usage = { publishes: 0, deliveries: 0 };

  const eventAt = (index: number): HistoryEvent => {
    const kind = kinds[index] ?? 'published';
    const key = keys[index];
    const about = {
      atMs: instants[index] ?? 0,
      messageId: String(ids[index]),
      resource: resources[index] ?? '',
      ...(key !== undefined && { key }),
    };
    return isFault(kind) ? { ...about, kind: 'fault', fault: kind } : { ...about, kind };
  };
  return {
    note(kind: Step | FaultKind, messageId: string, resource: string, key?: string): void {
      const index = count % maxEvents;
      count += 1;
      instants[index] = time.nowMs();
      ids[index] = Number(messageId);
      kinds[index] = kind;
      resources[index] = resource;
      keys[index] = key;
      if (kind === 'published') usage.publishes += 1;
      if (kind === 'delivered') usage.deliveries += 1;
    },
    /** Counts since the start. `clear` does not reset them. */
    usage: (): MessageUsage => ({ ...usage }),
    /** The events of one message, or of all messages, oldest first. */
    events(messageId?: string): readonly HistoryEvent[] {
      const id = Number(messageId);
      const found: HistoryEvent[] = [];
      for (let event = Math.max(count - maxEvents, 0); event < count; event++) {
        const index = event % maxEvents;
        if (messageId === undefined || ids[index] === id) found.push(eventAt(index));
      }
      return found;
    },
    clear(): void {
      count = 0;
      resources.fill('');
      keys.fill(undefined);
    },
  };
}

const isFault = (kind: Step | FaultKind): kind is FaultKind => Object.hasOwn(faultKinds, kind);
