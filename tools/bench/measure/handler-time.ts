import { setTimeout as sleep } from 'node:timers/promises';

const meanMs = 5;

/**
 * How long one handler call waits in a run with `latencyMs` of added latency: 0 to 10 ms, and not at
 * all without latency. Handlers that return at once stay in step, so they share more statements
 * than real handlers do.
 */
export const handlerMsAt = (latencyMs: number): number =>
  latencyMs > 0 ? 2 * meanMs * Math.random() : 0;

/** @returns no promise without latency, so that those runs pay for no timer */
export const handlerWait = (latencyMs: number): Promise<void> | undefined =>
  latencyMs > 0 ? sleep(handlerMsAt(latencyMs)) : undefined;
