import type { Machine } from '../engine/machine.ts';

/** The acks and nacks of one client. */
export interface AckBatches {
  /**
   * Call this for each delivery.
   * @returns a function that sends the delivery's ack or nack with the next batch
   */
  expect(): (send: () => void) => void;
  /** Resolves once Pub/Sub has the answer to every delivery so far. */
  allSent(): Promise<void>;
}

/**
 * Google's client collects answers for `delayMs` from the first one, and sends them in one request.
 * Until that arrives, their deliveries count towards the flow control, and a kill loses them.
 */
export function createAckBatches(machine: Machine, delayMs: () => number): AckBatches {
  let batch: (() => void)[] = [];
  let unanswered = 0;
  let waiters: (() => void)[] = [];

  const arrive = (answers: readonly (() => void)[]): void => {
    for (const send of answers) send();
    unanswered -= answers.length;
    if (unanswered > 0) return;
    for (const resolve of waiters) resolve();
    waiters = [];
  };
  const flush = (): void => {
    const answers = batch;
    batch = [];
    machine.here(() => arrive(answers));
  };

  return {
    expect() {
      unanswered += 1;
      return (send) => {
        if (batch.push(send) === 1) machine.system.clock.after(delayMs(), flush);
      };
    },
    allSent: () =>
      new Promise((resolve) => (unanswered === 0 ? resolve() : void waiters.push(resolve))),
  };
}
