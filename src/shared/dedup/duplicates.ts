import { textOf } from '../core/errors.ts';
import { encodeName } from '../core/message.ts';
import type { Log, Meter, System } from '../core/ports.ts';
import { within } from '../core/time.ts';

/** What one process has counted in an hour: `counts` by consumer and kind. It takes the place of what the same process wrote before. */
export type DuplicatesHour = { readonly counter: string; readonly hourAtMs: number; readonly counts: Readonly<Record<string, number>> };
export type KeepDuplicates = (hour: DuplicatesHour) => Promise<void>;

export type DuplicatesParts = {
  readonly keep: KeepDuplicates;
  readonly system: System;
  readonly log: Log;
  readonly meter?: Meter | undefined;
};

/** `close` writes what is not written yet, within a second. */
export type StoredDuplicates = Meter & { close(): Promise<void> };

/** A document is written so often at most. */
const writeEveryMs = 10_000;
const closeMs = 1_000;
const hourMs = 3_600_000;

/** How long the counts of an hour are kept. */
export const duplicatesKeepMs = 8 * 24 * hourMs;
export const hourNameOf = (hourAtMs: number): string => new Date(hourAtMs).toISOString().slice(0, 13);

/**
 * A meter that also writes duplicates down, for the console. No message waits for that or fails by it, and a process that meets no duplicate writes
 * nothing.
 * @example
 * const meter = storedDuplicates({ keep: duplicatesInFirestore(() => db, ''), system, log, meter: otelMeter() });
 */
export function storedDuplicates({ keep, system, log, meter }: DuplicatesParts): StoredDuplicates {
  const { clock } = system;
  const counter = encodeName(system.randomId(), 'the counter');
  let hour: { readonly atMs: number; readonly counts: Record<string, number> } = { atMs: 0, counts: {} };
  let isWritten = true;
  let isResting = false;
  let isClosed = false;
  let cancel = () => {};

  const write = async (): Promise<void> => {
    isWritten = true;
    try {
      await keep({ counter, hourAtMs: hour.atMs, counts: hour.counts });
    } catch (error) {
      log.warn({ reason: textOf(error) }, 'duplicates not written down; the next one tries again');
    }
  };
  /** At once, since a function may be frozen when it has answered; then no more for a while. */
  const writeAndRest = async (): Promise<void> => {
    isResting = true;
    await write();
    if (isClosed) return;
    cancel = clock.after(writeEveryMs, () => {
      isResting = false;
      if (!isWritten) void writeAndRest();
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
      if (!isResting && !isClosed) void writeAndRest();
    },
    async close() {
      isClosed = true;
      cancel();
      if (!isWritten) await within(clock, closeMs, 'STORE_UNAVAILABLE', 'the last write', write()).catch(() => {});
    },
  };
}
