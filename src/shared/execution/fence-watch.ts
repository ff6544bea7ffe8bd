import type { Context } from '../core/delivery.ts';

/** Finds out whether a handler uses the `fence` of its context. */
export function createFenceWatch() {
  let wasRead = false;
  return {
    wasRead: () => wasRead,
    watch(context: Context): void {
      let { fence } = context;
      if (wasRead || fence === undefined) return;
      Object.defineProperty(context, 'fence', {
        get() {
          wasRead = true;
          return fence;
        },
        set(value: number) {
          fence = value;
        },
      });
    },
  };
}
