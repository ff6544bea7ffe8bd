import { virtualService } from '../../support/setups/memory-runtimes.ts';

/**
 * Starts `count` workers on a simulated clock. The subscription's flow control lets each worker
 * hold `window` unacked messages.
 * @param handlerMsOf how long the handler takes for a key; it may throw
 */
export async function flowService(
  count: number,
  handlerMsOf: (key: string) => number,
  { window = 1_000, concurrency = 100, callMs = 20 } = {},
) {
  let turn = 0;
  // Each worker in turn gets seven consecutive messages, which spreads every stream over all
  // workers.
  const service = virtualService({
    callMs,
    maxMessages: window,
    redeliverMs: 1_000,
    route: (pulls) => Math.floor(turn++ / 7) % pulls,
  });
  const handled: string[] = [];
  const handle = async ({ key }: { key: string }) => {
    await service.pause(handlerMsOf(key));
    handled.push(key);
  };
  const workers = Array.from({ length: count }, () => service.start());
  for (const { ptk } of workers)
    await service.settled(ptk.subscribe('orders', handle, { concurrency, fifo: { startAt: 1 } }));
  const backlog: (readonly [string, number])[] = [];
  let sent = 0;
  const messageOf = ([stream, seq]: (typeof backlog)[number]) => ({
    data: new Uint8Array(1),
    attributes: {
      'ptk-key': `${stream}${seq}`,
      'ptk-stream': stream,
      'ptk-epoch': '1',
      'ptk-seq': `${seq}`,
    },
  });
  return {
    handled,
    unacked: service.unacked,
    parked: () => sent - service.unacked() - handled.length,
    publish(streams: readonly string[], from: number, to: number) {
      for (let seq = from; seq <= to; seq++)
        for (const stream of streams) backlog.push([stream, seq]);
    },
    async advance(ms: number) {
      for (let passedMs = 0; passedMs < ms; passedMs += 100) {
        const next = backlog.slice(sent, sent + count * window - service.unacked());
        sent += next.length;
        if (next.length > 0) await service.deliver('orders', next.map(messageOf));
        await service.advance(100);
      }
    },
  };
}
