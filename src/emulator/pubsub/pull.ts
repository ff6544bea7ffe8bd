import type { EventEmitter } from 'node:events';
import type { RpcError } from '../core/grpc.ts';
import type { Time } from '../core/time.ts';
import type { Consumer, Delivery } from './delivery.ts';
import type { Subscription } from './subscription.ts';

export type PullRequest = {
  readonly most: number;
  /** How long the pull waits for the first message. */
  readonly waitMs: number;
  /** The gRPC call, which emits `cancelled`. */
  readonly rpc: EventEmitter;
};

/** Serves one Pull: returns the available messages, or waits for the first to arrive. */
export function pull(
  source: Subscription,
  time: Time,
  { most, waitMs, rpc }: PullRequest,
): Promise<readonly Delivery[]> {
  const { backlog, calls, headStart, keyBatch, settings } = source;
  return new Promise((resolve, reject) => {
    let over = false;
    const leave = () => {
      over = true;
      detach();
      cancelWait();
      calls.delete(call);
    };
    const answer = (deliveries: readonly Delivery[]) => {
      if (over) return;
      leave();
      resolve(headStart.over()?.then(() => deliveries) ?? deliveries);
    };
    const nothing = () => answer([]);
    const call = {
      kind: 'pull',
      end(error: RpcError) {
        leave();
        reject(error);
      },
    } as const;
    const consumer: Consumer = {
      keyBatch,
      room: () => ({ messages: over ? 0 : most, bytes: Number.POSITIVE_INFINITY, isIdle: true }),
      leaseMs: () => settings().ackDeadlineSeconds * 1_000,
      deliver: answer,
      settled: () => {},
    };
    calls.add(call);
    const detach = backlog.attach(consumer);
    const cancelWait = waitMs > 0 ? time.after(waitMs, nothing) : () => {};
    // A pull that must not wait returns empty in a microtask. Messages that are already available
    // are delivered in an earlier microtask, so the pull still gets them.
    if (waitMs === 0) queueMicrotask(nothing);
    rpc.once('cancelled', nothing);
  });
}
