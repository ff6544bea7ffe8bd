import { textOf } from '../core/errors.ts';
import { encodeName } from '../core/message.ts';
import type { Log, Meter, System } from '../core/ports.ts';
import { waitAtMost } from '../core/time.ts';

/**
 * One process's duplicate counts for an hour, by consumer and kind. Replaces what the same process
 * wrote earlier for that hour.
 */
export type DuplicatesHour = {
  readonly counter: string;
  readonly hourAtMs: number;
  readonly counts: Readonly<Record<string, number>>;
};
export type KeepDuplicates = (hour: DuplicatesHour) => Promise<void>;

type DuplicatesParts = {
  readonly keep: KeepDuplicates;
  readonly system: System;
  readonly log: Log;
  readonly meter?: Meter | undefined;
};

/** `close` flushes unwritten counts, waiting at most a second. */
export type StoredDuplicates = Meter & { close(): Promise<void> };

/** The minimum interval between two writes of a document. */
const writeIntervalMs = 10_000;
const closeTimeoutMs = 1_000;
const hourMs = 3_600_000;

/** How long hourly counts are retained. */
export const duplicatesKeepMs = 8 * 24 * hourMs;
export const hourNameOf = (hourAtMs: number): string =>
  new Date(hourAtMs).toISOString().slice(0, 13);

/**
 * A meter that also stores duplicate counts for the console. The writes never delay or fail a
 * message, and a process that sees no duplicates writes nothing.
 * @example
 * const meter = storedDuplicates({ keep: store.duplicates, system, log, meter: otelMeter() });
 */
export function storedDuplicates({ keep, system, log, meter }: DuplicatesParts): StoredDuplicates {
  const { clock } = system;
  const counter = encodeName(system.randomId(), 'the counter');
  let hour: { readonly atMs: number; readonly counts: Record<string, number> } = {
    atMs: 0,
    counts: {},
  };
  let isWritten = true;
  let isThrottled = false;
  let isClosed = false;
  let cancel = () => {};

  const write = async (): Promise<void> => {
    isWritten = true;
    try {
      await keep({ counter, hourAtMs: hour.atMs, counts: hour.counts });
    } catch (error) {
      log.warn(
        { reason: textOf(error) },
        'duplicate counts not saved; retrying with the next duplicate',
      );
    }
  };
  /**
   * Writes immediately, because a function may be frozen once it has responded, then throttles
   * further writes.
   */
  const writeAndThrottle = async (): Promise<void> => {
    isThrottled = true;
    await write();
    if (isClosed) return;
    cancel = clock.after(writeIntervalMs, () => {
      isThrottled = false;
      if (!isWritten) void writeAndThrottle();
    });
  };

  return {
    record(name, attributes, value) {
      meter?.record(name, attributes, value);
      if (name !== 'ptk.dedup.duplicates') return;
      const atMs = Math.floor(clock.nowMs() / hourMs) * hourMs;
      if (atMs !== hour.atMs) {
        if (!isWritten) void write();
        hour = { atMs, counts: {} };
      }
      const label = `${encodeName(attributes.consumer ?? '-', 'the consumer')}~${attributes.kind}`;
      hour.counts[label] = (hour.counts[label] ?? 0) + 1;
      isWritten = false;
      if (!isThrottled && !isClosed) void writeAndThrottle();
    },
    async close() {
      isClosed = true;
      cancel();
      if (!isWritten) await waitAtMost(clock, closeTimeoutMs, write());
    },
  };
}
