import { askingSignal } from './delivery.ts';
import { ToolkitError, textOf } from './errors.ts';
import type { Log, RecordStore, Revised, Version } from './ports.ts';
import { type StoreParts, settledGet, settledPut } from './records.ts';

export type Leased = Revised & { readonly leaseMs: number };

export type ClaimedRecord<R> = {
  readonly key: string;
  readonly record: R;
  readonly version: Version;
  /** Monotonic, before the claim was sent: by then at the earliest the lease began. */
  readonly sentAtMs: number;
  readonly keepMs: number | 'forever';
};

/** A run that takes longer than `runMs` is given up: its signal aborts, and its lease is not renewed any more. If it ends all the same, that is written. */
export type Longest<R> = { readonly runMs: number; over(record: R): void };

/** `recordLost`: written, but the store had lost the claim, so another run may have had the key meanwhile. */
export type LeaseEnd = 'applied' | 'recordLost' | 'lost';

export type LeaseLock<R> = {
  readonly record: R;
  readonly version: Version;
  /** @param written what is stored now, where that has changed */
  release(written?: { readonly record: R; readonly version: Version }): void;
};

/**
 * Keeps a claim alive while its handler runs: the lease is renewed each third of its time. There is one write at a time, each with the version that the
 * one before returned.
 *
 * There is one for each message that is handled, so it is a class: closures for its dozen steps would be most of what the message costs.
 */
export class Lease<R extends Leased> {
  readonly #parts: StoreParts<R>;
  readonly #log: Log;
  readonly #key: string;
  readonly #keepMs: number | 'forever';
  /** The revision of the claim: grows with every run of the key. */
  readonly fence: number;
  #record: R;
  /** The highest revision that was ever sent: a write that was given up may land yet, and must not pass for a later one (protocol 0.2). */
  #sentRev: number;
  #version: Version;
  #sentAtMs: number;
  #state: 'held' | 'taken' | 'ended' = 'held';
  #abort: AbortController | undefined;
  #lostBecause: Error | undefined;
  /** Fulfilled once the renewal under way has ended, however it did. */
  #renewing: Promise<void> | undefined;
  readonly #longest: Longest<R> | undefined;
  readonly #beganAtMs: number;
  #stopBeat: () => void;
  #stopDeadline: (() => void) | undefined;

  constructor(parts: StoreParts<R>, log: Log, { key, record, version, sentAtMs, keepMs }: ClaimedRecord<R>, longest?: Longest<R>) {
    this.#parts = parts;
    this.#log = log;
    this.#key = key;
    this.#keepMs = keepMs;
    this.fence = record.rev;
    this.#record = record;
    this.#sentRev = record.rev;
    this.#version = version;
    this.#sentAtMs = sentAtMs;
    this.#longest = longest;
    const { clock } = parts.system;
    this.#beganAtMs = clock.monotonicMs();
    this.#stopBeat = clock.after(Math.max(sentAtMs + record.leaseMs / 3 - clock.monotonicMs(), 0), () => this.#beat());
  }

  /** As it was last written. */
  record(): R {
    return this.#record;
  }

  /** Whether a write was sent since the claim. */
  hasSent(): boolean {
    return this.#sentRev > this.fence;
  }

  /** Aborts when the lease is over by this process's own count, or when another run took over. */
  signal(): AbortSignal {
    if (!this.#abort) {
      this.#abort = new AbortController();
      askingSignal(this.#abort.signal, () => {
        if (this.isOver()) this.#loseToTime();
      });
    }
    if (this.#lostBecause) this.#abort.abort(this.#lostBecause);
    return this.#abort.signal;
  }

  /** Whether the lease has run out by this process's own clock, as after a freeze: it is to be renewed before anything begins. */
  isOver(): boolean {
    return this.#state === 'held' && this.#parts.system.clock.monotonicMs() >= this.#sentAtMs + this.#record.leaseMs;
  }

  /** Renews a lease that is over, and again where it is over by the answer; false when another run has taken over. @throws STORE_UNAVAILABLE */
  async regain(): Promise<boolean> {
    const untilMs = this.#parts.system.clock.monotonicMs() + this.#parts.storeTimeoutMs;
    for (let before = this.#version; await this.renew(); before = this.#version) {
      if (!this.isOver()) return true;
      if (this.#version === before || this.#sentAtMs >= untilMs)
        throw new ToolkitError('STORE_UNAVAILABLE', 'the lease was not renewed in time');
    }
    return false;
  }

  /** Writes now; false when another run has taken over. */
  async renew(): Promise<boolean> {
    while (this.#renewing !== undefined) await this.#renewing;
    if (this.#state !== 'held') return this.#state === 'ended';
    return await this.#inTurn(this.#renew());
  }

  /**
   * Writes a change of the record and holds on; what was to be written is known to be there, or another run has taken over.
   * @param store as for `end`
   * @throws STORE_UNAVAILABLE, and then nothing is renewed any more
   */
  async write(change: (record: R) => R, store?: RecordStore<R>): Promise<LeaseEnd> {
    while (this.#renewing !== undefined) await this.#renewing;
    if (this.#state !== 'held') return 'lost';
    this.#stopBeat();
    try {
      const end = await this.#inTurn(this.#settle(change, this.#keepMs, store));
      if (end === 'lost') this.#taken();
      else if (this.#state === 'held') this.#beatAfter(this.#record.leaseMs / 3);
      return end;
    } catch (error) {
      this.#state = 'ended';
      this.#stopDeadline?.();
      throw error;
    }
  }

  /**
   * Stops renewing and writes the last record of this run, unless another run holds the key by now.
   * @param store what it is written through, where more is to be written with it
   */
  async end(last: (record: R) => R, keepMs: number | 'forever', store?: RecordStore<R>): Promise<LeaseEnd> {
    await this.drop();
    return this.#state === 'taken' ? 'lost' : this.#settle(last, keepMs, store);
  }

  #inTurn<T>(write: Promise<T>): Promise<T> {
    const done = () => {
      this.#renewing = undefined;
    };
    this.#renewing = write.then(done, done);
    return write;
  }

  /** Pauses renewals, so that the caller can write the record itself, until `release`. `undefined` when another run has taken over. */
  async lock(): Promise<LeaseLock<R> | undefined> {
    while (this.#renewing !== undefined) await this.#renewing;
    if (this.#state !== 'held') return undefined;
    this.#stopBeat();
    const sentAtMs = this.#parts.system.clock.monotonicMs();
    const lease = this;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#renewing = promise;
    return {
      // The caller's write takes the next revision.
      record: { ...this.#record, rev: this.#nextRev() - 1 },
      version: this.#version,
      release(written) {
        lease.#renewing = undefined;
        resolve();
        // A renewal that has waited must not write in the name of another run, which would take it for its own write.
        if (written && written.record.runId !== lease.#record.runId) lease.#givenAway(written.record);
        else if (written) lease.#written(written.record, { version: written.version, sentAtMs }, 'applied');
        if (lease.#state === 'held') lease.#beatAfter(lease.#record.leaseMs / 3);
      },
    };
  }

  /** Stops renewing and writes nothing: the lease runs out, or the caller's own write has given it up. */
  async drop(): Promise<void> {
    this.#stopBeat();
    if (this.#state === 'held') this.#state = 'ended';
    while (this.#renewing !== undefined) await this.#renewing;
    this.#stopDeadline?.();
  }

  /** Writes on top of the last write of this run, which may be a renewal whose answer came late; with `revives` also where the store has lost that. */
  async #settle(change: (record: R) => R, keepMs: number | 'forever', store?: RecordStore<R>, revives = true): Promise<LeaseEnd> {
    const parts = store ? { ...this.#parts, store } : this.#parts;
    for (;;) {
      const next = change({ ...this.#record, rev: this.#nextRev() });
      const put = await settledPut(parts, this.#key, next, this.#version, keepMs);
      if (put.kind === 'applied') return this.#written(next, put, 'applied');
      if (!put.current && !revives) return 'recordLost';
      const current = put.current ?? (await settledGet(parts, this.#key));
      if (!current) {
        const again = await settledPut(parts, this.#key, next, 'absent', keepMs);
        return again.kind === 'applied' ? this.#written(next, again, 'recordLost') : 'lost';
      }
      if (current.record.runId !== this.#record.runId) return 'lost';
      // A record that was marked as given up has no lease, and this run needs one again.
      this.#record = { ...current.record, leaseMs: current.record.leaseMs || this.#record.leaseMs };
      this.#version = current.version;
    }
  }

  #nextRev(): number {
    this.#sentRev = Math.max(this.#sentRev, this.#record.rev) + 1;
    return this.#sentRev;
  }

  #written(record: R, { version, sentAtMs }: { readonly version: Version; readonly sentAtMs: number }, end: LeaseEnd): LeaseEnd {
    this.#record = record;
    this.#version = version;
    this.#sentAtMs = sentAtMs;
    if (this.#state !== 'held') return end;
    // A signal that has aborted stays aborted; the next one that is asked for is new.
    if (this.#lostBecause) this.#abort = undefined;
    this.#lostBecause = undefined;
    if (this.#stopDeadline) this.#watchDeadline();
    return end;
  }

  async #renew(): Promise<boolean> {
    // A record that the store has lost was not taken over: the end of the run writes it again and says so.
    const end = await this.#settle((record) => record, this.#keepMs, undefined, false);
    if (end === 'lost') this.#taken();
    else if (end === 'applied') this.#watchDeadline();
    return end !== 'lost';
  }

  #giveUp({ runMs, over }: Longest<R>): void {
    this.#state = 'ended';
    this.#stopDeadline?.();
    this.#lose(`the run has taken longer than ${runMs} ms`);
    over(this.#record);
  }

  /** The caller's own write has given it up, or another run holds it. */
  #givenAway({ runId }: R): void {
    if (runId !== '') this.#taken();
    else {
      this.#state = 'ended';
      this.#stopDeadline?.();
    }
  }

  #taken(): void {
    this.#state = 'taken';
    this.#stopBeat();
    this.#stopDeadline?.();
    this.#lose('another run took over');
  }

  /** The first renewal also begins to watch the lease's end, which cannot come before it. */
  #beat(): void {
    if (this.#longest && this.#parts.system.clock.monotonicMs() - this.#beganAtMs >= this.#longest.runMs) {
      this.#giveUp(this.#longest);
      return;
    }
    this.#watchDeadline();
    this.renew()
      .catch((error: unknown) => this.#log.warn({ key: this.#key, reason: textOf(error) }, 'lease not renewed'))
      .finally(() => {
        if (this.#state === 'held') this.#beatAfter(this.#record.leaseMs / 3);
      });
  }

  #beatAfter(delayMs: number): void {
    this.#stopBeat();
    this.#stopBeat = this.#parts.system.clock.after(delayMs, () => this.#beat());
  }

  /** By this process's own count: from the sending of its last write that is known to be there. */
  #watchDeadline(): void {
    const { clock } = this.#parts.system;
    this.#stopDeadline?.();
    const leftMs = this.#sentAtMs + this.#record.leaseMs - clock.monotonicMs();
    this.#stopDeadline = clock.after(Math.max(leftMs, 0), () => this.#loseToTime());
  }

  #loseToTime(): void {
    this.#lose(`the lease of ${this.#record.leaseMs} ms is over`);
  }

  #lose(reason: string): void {
    this.#lostBecause ??= new Error(reason);
    this.#abort?.abort(this.#lostBecause);
  }
}
