import type { Addresses } from '../../../tools/bench/emulator/servers.ts';

/**
 * The check of one guarantee after one kill: the number of confirmed operations, and those that
 * were lost or repeated.
 */
export type Finding = {
  readonly promise: string;
  readonly confirmed: number;
  readonly lost: readonly string[];
  readonly repeated: readonly string[];
};

/** The load on one service, with a record of the operations that the service has confirmed. */
export type Part = {
  /** Runs once, against the first emulator process. */
  prepare(addresses: Addresses): Promise<void>;
  /** Sends load until the process is killed, and resolves once no request is pending. */
  load(addresses: Addresses, isKilled: () => boolean): Promise<void>;
  /** How many operations of the current load have been confirmed. */
  confirmed(): number;
  /** Runs when the killed process is gone, before the next one starts. */
  afterKill?(): Promise<void>;
  /** Compares the state of the restarted process with the confirmed operations. */
  check(addresses: Addresses): Promise<Finding[]>;
  close(): void;
};

/** Repeats a step until the process is killed. An error before the kill fails the run. */
export async function untilKilled(
  isKilled: () => boolean,
  step: () => Promise<void>,
): Promise<void> {
  while (!isKilled()) {
    try {
      await step();
    } catch (error) {
      if (!isKilled()) throw error;
    }
  }
}

export const inLanes = (count: number, lane: (index: number) => Promise<void>) =>
  Promise.all(Array.from({ length: count }, (_, i) => lane(i)));

export const textOf = (bytes: Uint8Array | undefined): string =>
  Buffer.from(bytes ?? []).toString();
