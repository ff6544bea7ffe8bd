import { recheckOnRead } from './delivery.ts';
import { ToolkitError } from './errors.ts';
import { logFailure } from './log-failure.ts';
import type { Log, RecordStore, Revised, System, Version } from './ports.ts';
import {
  getWithRetries,
  isWrite,
  type StoreParts,
  settledGet,
  settledPut,
  versionOrAbsent,
} from './records.ts';
import { untilClose, withTimersUntilClose } from './time.ts';

export type Leased = Revised & { readonly leaseMs: number };

export type ClaimedRecord<R> = {
  readonly key: string;
  readonly record: R;
  readonly version: Version;
  /**
   * The monotonic time just before the claim was sent, which is the earliest possible start of the
   * lease.
   */
  readonly sentAtMs: number;
  readonly keepMs: number | 'forever';
};

/**
 * `recordLost`: the result was written, but the store had lost the claim, so another run may have
 * held the key in the meantime.
 */
export type LeaseEnd = 'applied' | 'recordLost' | 'lost';

/**
 * A lease whose next write is part of the caller's transaction. Exactly one of `release` and
 * `settle` ends the lock.
 */
export type LeaseLock<R> = {
  /** The record, with the revision for that write. */
  readonly record: R;
  readonly version: Version;
  /** The record that the store holds at that version. */
  readonly stored: R;
  /** For a write that was not sent. */
  release(): void;
  /**
   * Finds out what became of the write. `changed`: a late renewal has changed the version, so the
   * write can be sent again.
   * @param isFinal the write is known to be committed and ends the lease, so nothing is read
   * @param written the version that the write is known to have got, so nothing is read
   * @throws STORE_UNAVAILABLE
   */
  settle(
    sent: R,
    isFinal: boolean,
    written?: Version,
  ): Promise<'applied' | 'unchanged' | 'changed' | 'lost'>;
};

/** A record that a transaction is about to lock, if the record still has this version. */
export type RowLock = { readonly key: string; readonly version: Version; release(): void };

/**
 * `locksRows`: the work runs only under a row lock, which it gets only if the lease is still its
 * own. So the signal aborts on a takeover, but not on expiry.
 */
type LeaseParts<R extends Revised> = StoreParts<R> & { readonly locksRows?: boolean };

class LeaseLoss extends Error {}

/** Whether a signal was aborted because a lease expired or was taken over. */
export const hasLostLease = (signal: AbortSignal): boolean => signal.reason instanceof LeaseLoss;

/**
 * Keeps a claim alive while its handler runs, by renewing the lease after each third of its
 * duration. Writes are serialized, and each uses the version returned by the previous write.
 *
 * This is a class because every message needs an instance, and allocating a dozen closures would
 * dominate the cost per message.
 */
export class Lease<R extends Leased> {
  readonly #parts: LeaseParts<R>;
  readonly #log: Log;
  readonly #key: string;
  readonly #keepMs: number | 'forever';
  /** The fencing token: the revision of the claim, which grows with every run of the key. */
  readonly fence: number;
  #record: R;
  /**
   * The highest revision sent so far. A timed-out write may still be applied and must not be
   * mistaken for a later one (protocol 0.2).
   */
  #sentRev: number;
  #version: Version;
  #sentAtMs: number;
  #state: 'held' | 'taken' | 'ended' = 'held';
  #abort: AbortController | undefined;
  #lostBecause: Error | undefined;
  /** Resolves when the renewal in flight succeeds or fails. */
  #renewing: Promise<void> | undefined;
  /** Set while a transaction protects the lease, which then does not expire locally. */
  #pause: { count: number; readonly end: () => void } | undefined;
  #isRowLocked = false;
  #stopBeat: () => void;
  #stopDeadline: (() => void) | undefined;

  constructor(
    parts: LeaseParts<R>,
    log: Log,
    { key, record, version, sentAtMs, keepMs }: ClaimedRecord<R>,
  ) {
    this.#parts = parts;
    this.#log = log;
    this.#key = key;
    this.#keepMs = keepMs;
    this.fence = record.rev;
    this.#record = record;
    this.#sentRev = record.rev;
    this.#version = version;
    this.#sentAtMs = sentAtMs;
    const { clock } = parts.system;
    this.#stopBeat = clock.after(
      Math.max(sentAtMs + record.leaseMs / 3 - clock.monotonicMs(), 0),
      () => this.#beat(),
      untilClose,
    );
  }

  /** The record as last written. */
  record(): R {
    return this.#record;
  }

  /** Whether a write was sent since the claim. */
  hasSent(): boolean {
    return this.#sentRev > this.fence;
  }

  /** Aborts when the lease expires by the local clock, or when another run takes over. */
  signal(): AbortSignal {
    if (!this.#abort) {
      this.#abort = new AbortController();
      recheckOnRead(this.#abort.signal, () => {
        // Protection: reading a signal checks its lease.
        if (this.isOver()) this.#loseToTime();
      });
    }
    if (this.#lostBecause) this.#abort.abort(this.#lostBecause);
    return this.#abort.signal;
  }

  /** `signal().aborted`, without the cost of a signal. */
  isAborted(): boolean {
    if (this.isOver()) this.#loseToTime();
    return this.#lostBecause !== undefined;
  }

  /**
   * Whether the lease has expired by the local clock, for example after a freeze. If so, renew it
   * before starting any work.
   */
  isOver(): boolean {
    return (
      this.#state === 'held' &&
      !this.#isRowLocked &&
      this.#parts.system.clock.monotonicMs() >= this.#sentAtMs + this.#record.leaseMs
    );
  }

  /** Whether the lease has expired, or another run has taken it. */
  isLost(): boolean {
    return this.#state === 'taken' || this.isOver();
  }

  /**
   * Renews an expired lease, repeating if it expires again before the response arrives. Returns
   * false if another run has taken over.
   * @throws STORE_UNAVAILABLE
   */
  async regain(): Promise<boolean> {
    const untilMs = this.#parts.system.clock.monotonicMs() + this.#parts.storeTimeoutMs;
    for (let before = this.#version; await this.renew(); before = this.#version) {
      if (!this.isOver()) return true;
      if (this.#version === before || this.#sentAtMs >= untilMs)
        throw new ToolkitError('STORE_UNAVAILABLE', 'the lease was not renewed in time');
    }
    return false;
  }

  /** Renews the lease now. Resolves to false if another run has taken over. */
  async renew(system = this.#parts.system): Promise<boolean> {
    while (this.#renewing !== undefined) await this.#writeInFlight();
    if (this.#state !== 'held') return this.#state === 'ended';
    return await this.#inTurn(this.#renew(system));
  }

  /**
   * Updates the record and keeps the lease. On return, either the write is confirmed or another run
   * has taken over.
   * @param store see `end`
   * @throws STORE_UNAVAILABLE, after which renewals stop
   */
  async write(change: (record: R) => R, store?: RecordStore<R>): Promise<LeaseEnd> {
    while (this.#renewing !== undefined) await this.#writeInFlight();
    if (this.#state !== 'held') return 'lost';
    this.#stopBeat();
    try {
      const end = await this.#inTurn(this.#settle(change, this.#keepMs, store && { store }));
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
   * Updates the record while a handler runs. If the write fails, the lease stays held, and the next
   * renewal carries the change. It never rejects.
   */
  async amend(change: (record: R) => R): Promise<void> {
    while (this.#renewing !== undefined) await this.#writeInFlight();
    if (this.#state !== 'held') return;
    this.#record = change(this.#record);
    await this.#renewOrWarn();
  }

  #renewOrWarn(): Promise<unknown> {
    return this.renew(withTimersUntilClose(this.#parts.system)).catch(
      logFailure(this.#log, 'warn', 'lease not renewed', { key: this.#key }),
    );
  }

  /**
   * Stops renewing and writes this run's final record, unless another run now holds the key.
   * @param store an alternative store that commits other writes together with the record
   */
  async end(
    last: (record: R) => R,
    keepMs: number | 'forever',
    store?: RecordStore<R>,
  ): Promise<LeaseEnd> {
    await this.drop();
    return this.#state === 'taken' ? 'lost' : this.#settle(last, keepMs, store && { store });
  }

  /**
   * After `close`, a periodic renewal does not keep the process alive, so a write that waits for the
   * renewal must.
   */
  #writeInFlight(): Promise<void> | undefined {
    const { system, storeTimeoutMs } = this.#parts;
    // A renewal can take a write, a read and a second write.
    if (!this.#pause) void this.#renewing?.then(system.clock.after(3 * storeTimeoutMs, () => {}));
    return this.#renewing;
  }

  #inTurn<T>(write: Promise<T>): Promise<T> {
    const done = () => {
      this.#renewing = undefined;
    };
    this.#renewing = write.then(done, done);
    return write;
  }

  /** Keeps renewals and other writes out, until each caller has called the returned function. */
  #pauseWrites(): () => void {
    if (!this.#pause) {
      this.#stopBeat();
      const { promise, resolve } = Promise.withResolvers<void>();
      this.#renewing = promise;
      this.#pause = { count: 0, end: resolve };
    }
    const pause = this.#pause;
    pause.count += 1;
    return () => {
      if (--pause.count > 0) return;
      this.#renewing = undefined;
      this.#pause = undefined;
      pause.end();
      // After a long transaction has rolled back, other runs would take its end for a crash.
      if (this.#parts.locksRows && this.isOver()) this.#beat();
      else if (this.#state === 'held') this.#beatAfter(this.#record.leaseMs / 3);
    };
  }

  /**
   * Lets a transaction's row lock replace the lease until `release`. Meanwhile only `lock` writes.
   * @returns `undefined` when another run has taken over
   * @throws STORE_UNAVAILABLE
   */
  async lockRow(): Promise<RowLock | undefined> {
    if (this.isOver() && !(await this.regain())) return undefined;
    while (this.#renewing !== undefined) await this.#writeInFlight();
    if (this.#state !== 'held') return undefined;
    const resume = this.#pauseWrites();
    this.#isRowLocked = true;
    const release = () => {
      this.#isRowLocked = false;
      resume();
    };
    return { key: this.#key, version: this.#version, release };
  }

  /**
   * Pauses renewals, so that the caller can write the record itself, until `release`. `undefined`
   * when another run has taken over.
   */
  async lock(): Promise<LeaseLock<R> | undefined> {
    while (this.#renewing !== undefined && !this.#isRowLocked) await this.#writeInFlight();
    if (this.#state !== 'held') return undefined;
    const sentAtMs = this.#parts.system.clock.monotonicMs();
    const version = this.#version;
    const release = this.#pauseWrites();
    const readBack: LeaseLock<R>['settle'] = async (sent, isFinal, written) => {
      const found =
        isFinal || written !== undefined
          ? { record: sent, version: written ?? '' }
          : await getWithRetries(this.#parts, this.#key);
      if (versionOrAbsent(found) === version) return 'unchanged';
      // Protection: the cursor shows whether a transaction committed.
      const isApplied = found !== undefined && isWrite(sent, found.record);
      const isOwn = found?.record.runId === this.#record.runId;
      // A queued renewal must not write under another run's id, because that run would mistake the
      // write for its own.
      if (isOwn && !isFinal)
        this.#written(found.record, { version: found.version, sentAtMs }, 'applied');
      else if (isApplied) void this.drop();
      else this.#taken();
      return isApplied ? 'applied' : isOwn ? 'changed' : 'lost';
    };
    return {
      record: { ...this.#record, rev: this.#nextRev() },
      version,
      stored: this.#record,
      release,
      settle: (...write) => readBack(...write).finally(release),
    };
  }

  /**
   * Stops renewing without writing. The lease then expires, unless the caller's own write has
   * released it.
   */
  async drop(): Promise<void> {
    this.#stopBeat();
    if (this.#state === 'held') this.#state = 'ended';
    while (this.#renewing !== undefined) await this.#writeInFlight();
    this.#stopDeadline?.();
  }

  /**
   * Writes on top of this run's last write, which may be a renewal with a late response. With
   * `revives`, a lost record is recreated.
   */
  async #settle(
    change: (record: R) => R,
    keepMs: number | 'forever',
    overrides?: Partial<StoreParts<R>>,
    revives = true,
  ): Promise<LeaseEnd> {
    const parts = overrides ? { ...this.#parts, ...overrides } : this.#parts;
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
      // Protection: a result never overwrites the record of another run.
      if (current.record.runId !== this.#record.runId) return 'lost';
      // A record that was marked as given up has no lease, and this run needs one again.
      this.#record = { ...current.record, leaseMs: current.record.leaseMs || this.#record.leaseMs };
      this.#version = current.version;
    }
  }

  #nextRev(): number {
    // Protection: no revision is used twice.
    this.#sentRev = Math.max(this.#sentRev, this.#record.rev) + 1;
    return this.#sentRev;
  }

  #written(
    record: R,
    { version, sentAtMs }: { readonly version: Version; readonly sentAtMs: number },
    end: LeaseEnd,
  ): LeaseEnd {
    this.#record = record;
    this.#version = version;
    this.#sentAtMs = sentAtMs;
    if (this.#state !== 'held') return end;
    // An aborted signal cannot be reset, so the next call to `signal` creates a new one.
    if (this.#lostBecause) this.#abort = undefined;
    this.#lostBecause = undefined;
    if (this.#stopDeadline) this.#watchDeadline();
    return end;
  }

  async #renew(system: System): Promise<boolean> {
    // A lost record is not a takeover. The end of the run recreates the record and reports the
    // loss.
    const end = await this.#settle((record) => record, this.#keepMs, { system }, false);
    if (end === 'lost') this.#taken();
    else if (end === 'applied') this.#watchDeadline();
    return end !== 'lost';
  }

  /** Aborts the signal and stops renewing. If the run finishes anyway, `end` still records it. */
  abandon(reason: string): void {
    void this.drop();
    this.#lose(reason);
  }

  #taken(): void {
    this.#state = 'taken';
    this.#stopBeat();
    this.#stopDeadline?.();
    this.#lose('another run took over');
  }

  /** The first renewal also starts the expiry timer, because the lease cannot expire earlier. */
  #beat(): void {
    this.#watchDeadline();
    // Protection: a lease is renewed while its handler runs.
    void this.#renewOrWarn().finally(() => {
      // Protection: a lease that has ended is not renewed.
      if (this.#state === 'held') this.#beatAfter(this.#record.leaseMs / 3);
    });
  }

  #beatAfter(delayMs: number): void {
    this.#stopBeat();
    this.#stopBeat = this.#parts.system.clock.after(delayMs, () => this.#beat(), untilClose);
  }

  /** Expiry is measured on the local clock, from when the last confirmed write was sent. */
  #watchDeadline(): void {
    const { clock } = this.#parts.system;
    this.#stopDeadline?.();
    const leftMs = this.#sentAtMs + this.#record.leaseMs - clock.monotonicMs();
    this.#stopDeadline = clock.after(Math.max(leftMs, 0), () => this.#loseToTime(), untilClose);
  }

  // Protection: a signal aborts when its lease expires.
  #loseToTime(): void {
    if (!this.#pause && !this.#parts.locksRows)
      this.#lose(`the lease of ${this.#record.leaseMs} ms is over`);
  }

  #lose(reason: string): void {
    this.#lostBecause ??= new LeaseLoss(reason);
    this.#abort?.abort(this.#lostBecause);
  }
}
