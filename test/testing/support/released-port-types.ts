import type { Step, StreamStore } from '../../../src/entry/index.ts';

/**
 * Code that was written against the store interfaces of version 0.2.0, and must still compile. A
 * return type of `void | Promise<void>` would reject the implementations, and `unknown` would
 * reject the callers. Only `void` accepts both, and asynchronous implementations too.
 */
export const implementations: Pick<StreamStore<unknown[]>, 'appendWithin' | 'setWithin'> &
  Pick<Step<unknown>, 'mark' | 'keep'> = {
  appendWithin: (writes, stream) => writes.push(stream),
  setWithin: async (writes, id) => writes.push(id),
  mark: (id) => new Set().add(id),
  keep: () => true,
};
export const callers = (streams: StreamStore, step: Step<unknown>) => ({
  appendWithin: (...args: Parameters<StreamStore['appendWithin']>): void =>
    streams.appendWithin(...args),
  setWithin: async (...args: Parameters<StreamStore['setWithin']>): Promise<void> =>
    streams.setWithin(...args),
  keep: (): void => step.keep(),
});
