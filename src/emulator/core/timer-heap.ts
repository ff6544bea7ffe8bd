export type Timer<Value> = {
  readonly dueAtMs: number;
  readonly serial: number;
  value: Value | undefined;
};

const isBefore = (left: Timer<unknown>, right: Timer<unknown>) =>
  left.dueAtMs < right.dueAtMs || (left.dueAtMs === right.dueAtMs && left.serial < right.serial);

/**
 * The heap is rebuilt without its cancelled timers once they exceed this number and fill more than
 * half of it. They are common, because most ack deadlines are cancelled long before they are due.
 */
const minCancelledToSweep = 1_000;

/** Timers ordered by due time, and by insertion within the same due time. */
export function timerHeap<Value>() {
  let heap: Timer<Value>[] = [];
  let cancelled = 0;
  let serials = 0;

  const siftUp = (from: number) => {
    const timer = heap[from];
    if (!timer) return;
    let at = from;
    while (at > 0) {
      const above = (at - 1) >> 1;
      const parent = heap[above];
      if (!parent || !isBefore(timer, parent)) break;
      heap[at] = parent;
      at = above;
    }
    heap[at] = timer;
  };
  const siftDown = (from: number) => {
    const timer = heap[from];
    if (!timer) return;
    let at = from;
    for (;;) {
      const [left, right] = [heap[2 * at + 1], heap[2 * at + 2]];
      const below = right && left && isBefore(right, left) ? 2 * at + 2 : 2 * at + 1;
      const child = heap[below];
      if (!child || !isBefore(child, timer)) break;
      heap[at] = child;
      at = below;
    }
    heap[at] = timer;
  };
  const takeFirst = () => {
    const [first] = heap;
    const last = heap.pop();
    if (last && last !== first) {
      heap[0] = last;
      siftDown(0);
    }
    return first;
  };
  const sweep = () => {
    heap = heap.filter(({ value }) => value !== undefined);
    cancelled = 0;
    for (let at = heap.length >> 1; at >= 0; at--) siftDown(at);
  };
  const firstAlive = (): Timer<Value> | undefined => {
    while (heap[0] && heap[0].value === undefined) {
      takeFirst();
      cancelled -= 1;
    }
    return heap[0];
  };

  return {
    add(dueAtMs: number, value: Value): Timer<Value> {
      const timer: Timer<Value> = { dueAtMs, serial: serials++, value };
      siftUp(heap.push(timer) - 1);
      return timer;
    },
    /**
     * Releases the timer's value for garbage collection. Does nothing for a timer that was already
     * taken.
     */
    cancel(timer: Timer<Value>): void {
      if (timer.value === undefined) return;
      timer.value = undefined;
      cancelled += 1;
      if (cancelled > minCancelledToSweep && cancelled * 2 > heap.length) sweep();
    },
    /** The earliest due time. */
    nextAtMs: () => firstAlive()?.dueAtMs,
    /** Removes and returns the earliest timer if it is due by `untilMs`. */
    take(untilMs: number): { readonly dueAtMs: number; readonly value: Value } | undefined {
      const first = firstAlive();
      if (first?.value === undefined || first.dueAtMs > untilMs) return undefined;
      takeFirst();
      const { dueAtMs, value } = first;
      first.value = undefined;
      return { dueAtMs, value };
    },
    clear() {
      for (const timer of heap) timer.value = undefined;
      heap = [];
      cancelled = 0;
    },
  };
}
